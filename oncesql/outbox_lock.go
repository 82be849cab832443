package oncesql

import (
	"context"
	"fmt"
	"slices"
)

// These keys are locked like groups. No orderKey is negative.
const (
	relayKey      = -1 // makes relays take turns
	allGroupsKey  = -2 // taken shared with each group's lock, or exclusively to lock all groups
	escalationKey = -3 // held by the one transaction that may wait for allGroupsKey
)

// escalateAt is the number of sends after which a PostgreSQL transaction checks whether it must lock all groups at
// once. The server's lock table has space for 64 locks per allowed connection, which all transactions share.
const escalateAt = 500

// lockOrder returns the distinct keys in the order in which a call locks them. MySQL has one lock for many keys.
func (t *table) lockOrder(keys []int64) []int64 {
	for i := 0; t.dialect == mysql && i < len(keys); i++ {
		keys[i] %= 1 << 16
	}
	slices.Sort(keys)
	return slices.Compact(keys)
}

// lockSlots locks keys of MySQL until tx ends. It has no arguments, for which the driver would prepare it first.
func (t *table) lockSlots(ctx context.Context, tx querier, slots ...int64) error {
	const template = "INSERT INTO {table}_locks VALUES (%s) ON DUPLICATE KEY UPDATE slot = slot"
	_, err := tx.Exec(ctx, fmt.Sprintf(t.sql(template), joined(slots, "), (")))
	return classifyOwn(ctx, t.wrap(err))
}

// advisory is the PostgreSQL advisory lock for a key of this table.
func (t *table) advisory(key int64) int64 { return key ^ orderKey(t.name) }

// lockGroupsSQL counts its locks in a setting that lasts as long as they do. The count is -1 once the transaction has
// locked all groups. The groups' locks come first, so that a transaction which waits for one does not keep the holder
// from escalating.
const lockGroupsSQL = `SELECT set_config('oncesql.{index}', (CASE WHEN n < 0 THEN n ELSE n
	+ (SELECT count(pg_advisory_xact_lock(k)::text) FROM unnest(string_to_array(?, ' ')::bigint[]) AS k)
	+ length(pg_advisory_xact_lock_shared(?)::text) END)::text, true)::int
FROM (SELECT COALESCE(NULLIF(current_setting('oncesql.{index}', true), ''), '0')::int AS n OFFSET 0) AS calls`

// lockOf returns PostgreSQL's statement for up to escalateAt groups.
func (t *table) lockOf(keys []int64) statement {
	locks := make([]int64, len(keys))
	for i, key := range keys {
		locks[i] = t.advisory(key)
	}
	return statement{Text: t.sql(lockGroupsSQL), Args: []any{joined(locks, " "), t.advisory(allGroupsKey)}}
}

// reachesCheck reports whether a transaction must call escalate after its count has grown by n.
func reachesCheck(count, n int) bool { return count > 0 && count%escalateAt < n }

// lockGroups keeps other transactions from adding to the groups until tx ends. keys is a result of lockOrder. SQLite
// needs no lock, because it has only one writer at a time.
func (t *table) lockGroups(ctx context.Context, tx querier, keys []int64) (err error) {
	for some := range slices.Chunk(keys, escalateAt) {
		count := 0
		switch t.dialect {
		case postgres:
			lock := t.lockOf(some)
			err = classifyOwn(ctx, t.wrap(queryRow(ctx, tx, lock.Text, lock.Args...)(&count)))
		case mysql:
			err = t.lockSlots(ctx, tx, some...)
		case sqlite:
		}
		if err == nil && reachesCheck(count, len(some)) {
			err = t.escalate(ctx, tx)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// mustEscalateSQL returns a row if the transaction should lock all groups, because it has many locks and more would
// fill half of the server's lock table. Two transactions that both wait for that deadlock, so the second continues with
// locks of single groups. Before the table is full it accepts the deadlock, which fails only one transaction; a full
// lock table fails everyone's.
const mustEscalateSQL = `SELECT 1 FROM (SELECT count(*) + $1 AS needed,
		count(*) FILTER (WHERE pid = pg_backend_pid() AND locktype = 'advisory') AS own,
		current_setting('max_locks_per_transaction')::bigint * current_setting('max_connections')::int AS room
	FROM pg_locks WHERE NOT fastpath AND mode <> 'SIReadLock') AS locks
WHERE CASE WHEN own < $1 OR needed * 2 <= room THEN false WHEN needed > room THEN true
	ELSE pg_try_advisory_xact_lock($2) END`

// escalate locks all groups if the lock table has too little space for tx.
func (t *table) escalate(ctx context.Context, tx querier) error {
	must, err := hasRow(ctx, tx, mustEscalateSQL, escalateAt, t.advisory(escalationKey))
	if err != nil || !must {
		return classifyOwn(ctx, t.wrap(err))
	}
	_, err = t.exec(ctx, tx, "SELECT pg_advisory_xact_lock(?), set_config('oncesql.{index}', '-1', true)",
		t.advisory(allGroupsKey))
	return err
}

package oncesql

import (
	"context"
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

// lock locks a key until tx ends. SQLite needs no lock, because it has only one writer at a time.
func (t *table) lock(ctx context.Context, tx querier, key int64) (err error) {
	switch t.dialect {
	case postgres:
		_, err = t.exec(ctx, tx, "SELECT pg_advisory_xact_lock(?)", t.advisory(key))
	case mysql:
		_, err = t.exec(ctx, tx, "INSERT INTO {table}_locks VALUES (?) ON DUPLICATE KEY UPDATE slot = slot", key%(1<<16))
	case sqlite:
	}
	return err
}

// advisory is the PostgreSQL advisory lock for a key of this table.
func (t *table) advisory(key int64) int64 { return key ^ orderKey(t.name) }

// lockGroupSQL counts its calls in a setting that lasts as long as the locks do. The count is -1 once the transaction
// has locked all groups. The group's lock comes first, so that a transaction which waits for it does not keep the
// holder from escalating.
const lockGroupSQL = `SELECT
	CASE WHEN n >= 0 THEN pg_advisory_xact_lock(?)::text END,
	CASE WHEN n >= 0 THEN pg_advisory_xact_lock_shared(?)::text END,
	set_config('oncesql.{index}', (CASE WHEN n >= 0 THEN n + 1 ELSE n END)::text, true)::int
FROM (SELECT COALESCE(NULLIF(current_setting('oncesql.{index}', true), ''), '0')::int AS n OFFSET 0) AS calls`

// lockGroup keeps other transactions from adding to a group until tx ends.
func (t *table) lockGroup(ctx context.Context, tx querier, key int64) error {
	if t.dialect != postgres {
		return t.lock(ctx, tx, key)
	}
	var calls int
	err := queryRow(ctx, tx, t.sql(lockGroupSQL), t.advisory(key), t.advisory(allGroupsKey))(new(any), new(any), &calls)
	if err != nil || calls%escalateAt != 0 {
		return classifyOwn(ctx, t.wrap(err))
	}
	return t.escalate(ctx, tx)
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

package oncesql

import (
	"context"
	"fmt"
	"hash/crc32"
	"os"
	"slices"
	"strings"
)

// claim is the two rows that say which cluster an outbox serves, and in which database that cluster has last seen it.
// They are in an inbox's table, which needs no further table or grant.
type claim struct {
	outbox, inbox *table
	id            string
}

// claimState has 0 for a row that is missing.
type claimState struct {
	claimant    int64 // a cluster's number
	place, here int64 // results of placeSQL: the stored one, and the current one
}

// excludes ignores the claims that development clusters made in earlier releases.
func (s claimState) excludes(cluster int64) bool { return s.claimant > 0 && s.claimant != cluster }

// placeSQL differs between a database and its copy, because it has the database's name and its server's start time.
// UUID_SHORT begins with that time. SQLite has placeOfFile instead.
var placeSQL = [...]string{
	postgres: "CAST(extract(epoch FROM pg_postmaster_start_time()) * 1000 AS BIGINT) + hashtext(current_database())",
	mysql: "CAST((UUID_SHORT() >> 24) + CRC32(CONCAT(@@hostname, COALESCE(NULLIF('{schema}', ''), DATABASE()))) " +
		"AS SIGNED)",
	sqlite: "0",
}

const (
	readClaim = `SELECT COALESCE(MAX(c.handled_at), 0), COALESCE(MAX(p.handled_at), 0), %s FROM {table} AS c
		LEFT JOIN {table} AS p ON p.consumer = c.consumer AND p.id = %s WHERE c.consumer = '#outbox' AND c.id = '{id}'`
	deleteClaim    = "DELETE FROM {table} WHERE consumer = '#outbox' AND id = '{id}'"
	insertClaimRow = "INSERT {ignore} INTO {table} (consumer, id, handled_at) VALUES ('#outbox', ?, ?) {if new}"
)

// findClaim returns nil if no table can hold the claim on an outbox.
func (o *Outbox) findClaim(ctx context.Context, q querier, t *table) (*claim, claimState, error) {
	var candidates []*claim
	if prefix, ok := strings.CutSuffix(t.name, "outbox"); ok {
		candidates = append(candidates, &claim{t, newTable(t.database, prefix+"inbox"), t.base()})
	}
	if o.owner != nil {
		inbox, _ := o.owner.tablesIn(t.database)
		candidates = append(candidates, &claim{t, newTable(t.database, inbox.Table), "table:" + t.name})
	}
	for _, c := range candidates {
		if s, err := c.read(ctx, q); err == nil {
			return c, s, nil
		} else if !rulesOutClaim(err) {
			return nil, claimState{}, err
		}
	}
	return nil, claimState{}, nil
}

// rulesOutClaim reports whether a statement's table is missing, is forbidden, or has other columns.
func rulesOutClaim(err error) bool {
	const sqliteGeneral = 1
	c, _ := codeOf(err)
	return (c.dialect == sqlite && c.number == sqliteGeneral) ||
		(slices.Contains([]string{"22", "23", "42"}, c.state[:min(len(c.state), 2)]) && c.state != lacksKey)
}

func (c *claim) sql(template string) string {
	return c.inbox.sql(strings.NewReplacer("{id}", c.id, "{schema}", c.outbox.schema()).Replace(template))
}

func (c *claim) placeID(s claimState) string { return fmt.Sprint(c.id, "@", s.claimant) }

func (c *claim) read(ctx context.Context, q querier) (s claimState, err error) {
	d, placeID := c.inbox.dialect, "c.id || '@' || c.handled_at"
	if d == mysql {
		placeID = "CONCAT(c.id, '@', c.handled_at)"
	}
	err = queryRow(ctx, q, c.sql(fmt.Sprintf(readClaim, placeSQL[d], placeID)))(&s.claimant, &s.place, &s.here)
	if err == nil && d == sqlite {
		s.here, err = placeOfFile(ctx, q)
	}
	return s, c.inbox.wrap(err)
}

func placeOfFile(ctx context.Context, q querier) (int64, error) {
	host, _ := os.Hostname() // the path alone still tells some copies apart
	file, err := sqliteFile(ctx, q)
	return int64(crc32.ChecksumIEEE([]byte(host + " " + file))), err
}

// lacksKey is the SQLSTATE with which requireKey fails.
const lacksKey = "42P10"

// requireKey fails while PostgreSQL is restoring the inbox's table, which gets its key after all tables' rows. A claim
// that was inserted before would leave it without one.
func (c *claim) requireKey(ctx context.Context, q querier) error {
	if c.inbox.dialect != postgres {
		return nil
	}
	return c.try(ctx, q, "INSERT INTO {table} (consumer, id, handled_at) SELECT '', '', 0 WHERE false "+
		"ON CONFLICT (consumer, id) DO NOTHING")
}

// awaitRenewal waits for a notePlace that has begun. After a restart, that stays invisible until a synchronous standby
// is back.
func (c *claim) awaitRenewal(ctx context.Context, q querier, s claimState) error {
	return c.try(ctx, q, "UPDATE {table} SET handled_at = handled_at WHERE consumer = '#outbox' AND id = ?", c.placeID(s))
}

// free deletes the rows of s, but no claim that another cluster has made since.
func (c *claim) free(ctx context.Context, q querier, s claimState) error {
	const template = "DELETE FROM {table} WHERE consumer = '#outbox' AND (id = ? AND handled_at = ? OR id = ?)"
	return c.try(ctx, q, template, c.id, s.claimant, c.placeID(s))
}

// try ignores a statement that is ruled out, because a claim that cannot be changed still counts.
func (c *claim) try(ctx context.Context, q querier, template string, args ...any) error {
	_, err := q.Exec(ctx, c.sql(template), args...)
	if rulesOutClaim(err) {
		return nil
	}
	return c.inbox.wrap(err)
}

// take claims an outbox that has no valid claim, and returns the state after that. Another cluster may have been first.
func (c *claim) take(ctx context.Context, q querier, s claimState, cluster int64) (claimState, error) {
	if err := c.requireKey(ctx, q); err != nil {
		return s, err
	}
	if s.claimant != 0 {
		if err := c.free(ctx, q, s); err != nil {
			return s, err
		}
	}
	if _, err := q.Exec(ctx, c.sql(insertClaimRow), c.id, cluster); err != nil {
		return s, c.inbox.wrap(err)
	}
	return c.read(ctx, q)
}

func (c *claim) notePlace(ctx context.Context, q querier, s claimState) (err error) {
	if s.place == 0 {
		_, err = q.Exec(ctx, c.sql(insertClaimRow), c.placeID(s), s.here)
	} else {
		const template = "UPDATE {table} SET handled_at = ? WHERE consumer = '#outbox' AND id = ?"
		_, err = q.Exec(ctx, c.sql(template), s.here, c.placeID(s))
	}
	return c.inbox.wrap(err)
}

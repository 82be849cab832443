package oncesql

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/oncemq/oncemq"
)

// ErrLocalLocks means that other processes may be writing through another server, which does not see this server's
// locks. That is so on a Galera node, on a replica, and in multi-primary PostgreSQL. It also means that a MariaDB table
// has an engine without transactions. [LastResource] and [XA] would lose messages there, and [Outbox] would reorder
// groups, so they refuse to work.
var ErrLocalLocks = errors.New("oncesql: the database's locks are not global")

// hazard is a setup in which a lock, or a prepared transaction, can be invisible to another process.
type hazard struct {
	query   string // returns a row if the hazard exists
	problem string
	// privileged queries are skipped if the user may not run them.
	privileged bool
}

const useSingleWriter = "; set SingleWriter only if all processes always write through the same server"

var serverHazards = map[Database][]hazard{
	PostgreSQL: {
		{query: "SELECT 1 WHERE pg_is_in_recovery()", problem: "the server is a standby; connect to the primary"},
		{
			query:   "SELECT 1 FROM pg_extension WHERE extname IN ('bdr', 'pgactive', 'spock')",
			problem: "the database has a multi-primary extension" + useSingleWriter,
		},
	},
	MariaDB: {
		galeraNode,
		readOnlyServer,
		{
			query:   "SHOW GLOBAL STATUS WHERE Variable_name = 'Slaves_running' AND Value <> '0'",
			problem: "the server is a replica; connect to the primary" + useSingleWriter,
		},
		{
			query: "SHOW ALL SLAVES STATUS", privileged: true,
			problem: "the server is a stopped replica; if it has been promoted, run RESET SLAVE ALL" + useSingleWriter,
		},
	},
	MySQL: {
		galeraNode,
		readOnlyServer,
		{
			query: "SHOW REPLICA STATUS", privileged: true,
			problem: "the server is a replica; if it has been promoted, run RESET REPLICA ALL" + useSingleWriter,
		},
		{
			query: "SHOW GLOBAL VARIABLES WHERE Variable_name = 'group_replication_single_primary_mode' " +
				"AND Value = 'OFF'",
			problem: "the server is in a group with several primaries" + useSingleWriter,
		},
	},
}

var (
	galeraNode = hazard{
		query:   "SHOW GLOBAL VARIABLES WHERE Variable_name = 'wsrep_on' AND Value = 'ON'",
		problem: "the server is a Galera node" + useSingleWriter,
	}
	readOnlyServer = hazard{
		query:   "SELECT 1 FROM DUAL WHERE @@read_only NOT IN ('0', 'OFF')",
		problem: "the server is read-only, like a replica; connect to the primary",
	}
)

// mysqlNeedsPrivilege is the error number for a missing global privilege.
const mysqlNeedsPrivilege = 1227

// checkServer returns ErrLocalLocks if q's server shows a hazard.
func checkServer(ctx context.Context, q querier, database Database) error {
	for _, h := range serverHazards[database] {
		if err := h.check(ctx, q); err != nil {
			return err
		}
	}
	return nil
}

func (h hazard) check(ctx context.Context, q querier, args ...any) error {
	found, err := hasRow(ctx, q, h.query, args...)
	if code, _ := codeOf(err); h.privileged && code.number == mysqlNeedsPrivilege {
		return nil
	}
	if err != nil {
		return classifyOwn(ctx, fmt.Errorf("oncesql: checking the database's replication setup: %w", err))
	}
	if found {
		return oncemq.RetryLater(fmt.Errorf("%w: %s", ErrLocalLocks, h.problem))
	}
	return nil
}

// checkLocks returns ErrLocalLocks unless every process sees the locks on this table.
func (t *table) checkLocks(ctx context.Context, q querier, singleWriter bool) error {
	if t.dialect == mysql {
		err := hazard{
			query: "SELECT 1 FROM information_schema.tables WHERE " + mysqlThisTable +
				" AND engine IN (SELECT engine FROM information_schema.engines WHERE transactions <> 'YES')",
			problem: fmt.Sprintf("table %s has no transactions; run ALTER TABLE %[1]s ENGINE=InnoDB", t.name),
		}.check(ctx, q, t.schema(), t.base())
		if err != nil {
			return err
		}
	}
	if singleWriter {
		return nil
	}
	if err := checkServer(ctx, q, t.database); err != nil || t.dialect != postgres {
		return err
	}
	return hazard{
		query: `SELECT 1 FROM pg_subscription_rel WHERE srrelid = to_regclass($1) OR srrelid IN
			(SELECT refobjid FROM pg_depend JOIN pg_rewrite r ON r.oid = objid WHERE ev_class = to_regclass($1))`,
		problem: fmt.Sprintf("table %s is a logical replica; connect to the publisher%s", t.name, useSingleWriter),
	}.check(ctx, q, t.name)
}

// lockCheck is checkLocks for the hot path: it asks the database only until the check has passed once.
type lockCheck struct{ passed atomic.Bool }

func (c *lockCheck) once(ctx context.Context, t *table, q querier, singleWriter bool) error {
	if c.passed.Load() {
		return nil
	}
	err := t.checkLocks(ctx, q, singleWriter)
	c.passed.Store(err == nil)
	return err
}

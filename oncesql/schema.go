package oncesql

import (
	"context"
	"database/sql"
	"strings"
)

// object is a table or an index that CreateTable creates.
type object struct {
	suffix string // follows {table} in the name of a table, and {index} in the name of an index
	index  bool
	ddl    string // a template
}

// schema is the part of the table's name before the dot, or empty.
func (t *table) schema() string { return t.name[:max(0, strings.IndexByte(t.name, '.'))] }

// base is the table's name without its schema.
func (t *table) base() string { return t.name[strings.IndexByte(t.name, '.')+1:] }

// mysqlThisTable selects a table in information_schema, by schema and base name.
const mysqlThisTable = "table_schema = COALESCE(NULLIF(?, ''), DATABASE()) AND table_name = ?"

// create creates the objects that do not exist. It asks the catalogue first, because DDL with IF NOT EXISTS
// still needs a permission, and waits for a table lock that then blocks all workers.
func (t *table) create(ctx context.Context, db *sql.DB, objects ...object) error {
	for _, o := range objects {
		exists, err := t.has(ctx, std{db}, o)
		if err == nil && !exists {
			err = inTx(ctx, db, func(tx querier) error { return t.createMissing(ctx, tx, o) })
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// lockCreation must begin its transaction. A stricter level would hide what the lock's last holder has made.
const lockCreation = "SET TRANSACTION ISOLATION LEVEL READ COMMITTED; " +
	"SELECT pg_advisory_xact_lock(hashtext('oncesql {table}'))"

func (t *table) createMissing(ctx context.Context, tx querier, o object) error {
	if t.dialect == postgres { // PostgreSQL refuses the second of two concurrent CREATEs
		if _, err := t.exec(ctx, tx, lockCreation); err != nil {
			return err
		}
		if exists, err := t.has(ctx, tx, o); err != nil || exists {
			return err
		}
	}
	_, err := t.exec(ctx, tx, t.ddl(o))
	return err
}

func (t *table) ddl(o object) string { return strings.TrimSpace(t.outboxSQL(o.ddl)) }

// has reports whether o exists. It takes no lock on the table.
func (t *table) has(ctx context.Context, q querier, o object) (exists bool, err error) {
	name, prefix := t.base()+o.suffix, strings.TrimSuffix(t.name, t.base())
	if o.index {
		name = t.sql("{index}") + o.suffix
	}
	switch {
	case t.dialect == postgres:
		const query = "SELECT 1 FROM pg_class WHERE oid = to_regclass($1) OR oid = to_regclass($2) AND relkind = 'v'"
		exists, err = hasRow(ctx, q, query, prefix+name, t.name) // a view's table has its indexes
	case t.dialect == sqlite:
		exists, err = hasRow(ctx, q, "SELECT 1 FROM "+prefix+"sqlite_master WHERE name = ?", name)
	case o.index:
		exists, err = hasRow(ctx, q, "SELECT 1 FROM information_schema.statistics WHERE "+mysqlThisTable+
			" AND index_name = ?", t.schema(), t.base(), name)
	default:
		exists, err = hasRow(ctx, q, "SELECT 1 FROM information_schema.tables WHERE "+mysqlThisTable, t.schema(), name)
	}
	return exists, classifyOwn(ctx, t.wrap(err))
}

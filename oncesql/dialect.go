package oncesql

import (
	"cmp"
	"context"
	"database/sql"
	"database/sql/driver"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oncemq/oncemq/internal/client/outlive"
	"github.com/oncemq/oncemq/oncesql/internal/backend"
)

// dialect is a form of SQL.
type dialect uint8

const (
	postgres dialect = iota
	mysql            // also that of MariaDB
	sqlite
)

// placeholders expand the parts of statements that differ between databases. Keys compare byte by byte in all
// of them. MariaDB's text types would treat "a", "A" and "a " as equal.
var placeholders = [...]*strings.Replacer{
	postgres: strings.NewReplacer("{key}", `TEXT COLLATE "C"`, "{bytes}", "BYTEA", "{serial}", "BIGINT GENERATED ALWAYS AS IDENTITY PRIMARY KEY",
		"{engine}", "", "{ignore}", "", "{if new}", "ON CONFLICT DO NOTHING", "{to disk}", "RETURNING "+waitForDisk),
	mysql: strings.NewReplacer("{key}", "VARBINARY(255)", "{bytes}", "LONGBLOB",
		"{serial}", "BIGINT AUTO_INCREMENT PRIMARY KEY",
		"{engine}", "ENGINE=InnoDB", "{ignore}", "IGNORE", "{if new}", "", "{to disk}", ""),
	sqlite: strings.NewReplacer("{key}", "TEXT", "{bytes}", "BLOB", "{serial}", "INTEGER PRIMARY KEY AUTOINCREMENT",
		"{engine}", "", "{ignore}", "", "{if new}", "ON CONFLICT DO NOTHING", "{to disk}", ""),
}

// literal returns an expression for a key. Servers get it in hexadecimal, because their escapes depend on settings.
func (d dialect) literal(s string) string {
	switch d {
	case postgres:
		return fmt.Sprintf("convert_from(decode('%x', 'hex'), pg_client_encoding())", s)
	case mysql:
		return fmt.Sprintf("_utf8mb4 x'%x'", s)
	default:
		return "'" + strings.ReplaceAll(s, "'", "''") + "'"
	}
}

type querier = backend.Querier

// table is one of this package's tables, in a database of known dialect.
type table struct {
	dialect
	database   Database
	name       string
	statements sync.Map // expanded statements, by template

	home       string                // on MySQL, the database that precedes name in statements, or empty
	lastScoped atomic.Pointer[table] // the latest result of in
}

func newTable(database Database, name string) *table {
	return &table{dialect: dialectOf[database], database: database, name: name}
}

// tableName matches the valid table names. They are short enough for a suffix to fit within PostgreSQL's 63
// bytes.
var tableName = regexp.MustCompile(`^([a-z_][a-z0-9_]*\.)?[a-z_][a-z0-9_]{0,49}$`)

func checkTableName(name string) error {
	if tableName.MatchString(name) {
		return nil
	}
	return fmt.Errorf(
		"oncesql: Table %q: want up to 50 lower-case letters, digits and _, optionally after a schema and a dot", name)
}

// lazyTable detects the table's dialect, and checks the database, on the first use that reaches it.
type lazyTable struct{ found atomic.Pointer[table] }

func (l *lazyTable) get(ctx context.Context, q querier, name, byDefault string, acceptCrashLoss bool) (*table, error) {
	if tx := lenderOf(q); tx != nil && tx.std.hasUnreadRows() {
		return nil, ErrRowsOpen
	}
	if t := l.found.Load(); t != nil {
		return t, t.checkDurableTx(ctx, q, acceptCrashLoss)
	}
	name = cmp.Or(name, byDefault)
	if err := checkTableName(name); err != nil {
		return nil, mistake(err)
	}
	database, err := databaseOf(ctx, q)
	if err == nil {
		err = dialectOf[database].checkDurable(ctx, q, acceptCrashLoss)
	}
	if err != nil {
		return nil, explainOpenRows(ctx, q, err)
	}
	l.found.CompareAndSwap(nil, newTable(database, name))
	return l.get(ctx, q, name, byDefault, acceptCrashLoss)
}

// sql expands a constant template, which may contain {table}, {index}, placeholders, and ? for arguments.
func (t *table) sql(template string) string {
	if s, ok := t.statements.Load(template); ok {
		return s.(string)
	}
	s := placeholders[t.dialect].Replace(template)
	s = strings.NewReplacer("{table}", t.qualifiedName(), "{index}", strings.ReplaceAll(t.name, ".", "_")).Replace(s)
	for n := 1; t.dialect == postgres && strings.Contains(s, "?"); n++ {
		s = strings.Replace(s, "?", "$"+strconv.Itoa(n), 1)
	}
	t.statements.Store(template, s)
	return s
}

// exec runs a template, and returns the number of rows that it changed.
func (t *table) exec(ctx context.Context, q querier, template string, args ...any) (int64, error) {
	n, err := q.Exec(ctx, t.sql(template), args...)
	return n, classifyOwn(ctx, t.wrap(err))
}

func (t *table) wrap(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("oncesql: table %s: %w", t.name, err)
}

// inTx runs fn in a transaction, and commits unless fn fails.
func inTx(ctx context.Context, db *sql.DB, fn func(tx querier) error) error {
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return fmt.Errorf("oncesql: beginning a database transaction: %w", err)
	}
	defer func() { _ = tx.Rollback() }()
	if err := fn(std{tx}); err != nil {
		return err
	}
	if err := tx.Commit(); err != nil {
		return fmt.Errorf("oncesql: committing the database transaction: %w", err)
	}
	return nil
}

// queryAll reads all rows of a statement. fields returns the scan destinations for a row.
func queryAll[T any](ctx context.Context, q querier, fields func(*T) []any, statement string, args ...any) (all []T, err error) {
	rows, err := q.Query(ctx, statement, args...)
	if err != nil {
		return nil, err
	}
	defer func() { _ = rows.Close() }() // Err has its error
	for rows.Next() {
		var row T
		if err := rows.Scan(fields(&row)...); err != nil {
			return nil, err
		}
		all = append(all, row)
	}
	return all, rows.Err()
}

// queryRow returns a function that runs a query, and scans its first row.
func queryRow(ctx context.Context, q querier, query string, args ...any) (scan func(into ...any) error) {
	return func(into ...any) error {
		rows, err := q.Query(ctx, query, args...)
		if err != nil {
			return err
		}
		if !rows.Next() {
			return cmp.Or(rows.Err(), rows.Close(), sql.ErrNoRows)
		}
		return cmp.Or(rows.Scan(into...), rows.Close())
	}
}

// hasRow reports whether a query returns any row.
func hasRow(ctx context.Context, q querier, query string, args ...any) (bool, error) {
	rows, err := q.Query(ctx, query, args...)
	if err != nil {
		return false, err
	}
	found := rows.Next()
	return found, cmp.Or(rows.Err(), rows.Close())
}

// oneText is the fields argument of queryAll for a single text column.
func oneText(s *string) []any { return []any{s} }

// oneNumber is oneText for an integer.
func oneNumber(n *int64) []any { return []any{n} }

// discard closes a connection instead of returning it to its pool, which ends any work in progress on it. It
// does nothing if the connection has already been returned.
func discard(conn *sql.Conn) {
	_ = conn.Raw(func(driverConn any) error {
		closePgx(driverConn) // database/sql would only return it to a pgxpool
		return driver.ErrBadConn
	})
}

// cleanupContext returns a context that ends 5 s after ctx. It is for work that must be tried even after ctx
// has ended, so that nothing stays locked.
func cleanupContext(ctx context.Context) (context.Context, context.CancelFunc) {
	return outlive.Context(ctx, 5*time.Second)
}

// pause waits for d, or until ctx ends or wake receives. wake may be nil.
func pause(ctx context.Context, d time.Duration, wake <-chan struct{}) error {
	select {
	case <-ctx.Done():
	case <-wake:
	case <-time.After(d):
	}
	return ctx.Err()
}

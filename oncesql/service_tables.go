package oncesql

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
)

// A service's default tables on PostgreSQL. A schema of their own keeps them out of generated migrations.
const (
	serviceSchema = "oncemq"
	serviceInbox  = serviceSchema + ".inbox"
	serviceOutbox = serviceSchema + ".outbox"
	createSchema  = "CREATE SCHEMA IF NOT EXISTS " + serviceSchema
)

// serviceTables prepares a service's tables at their first use.
type serviceTables struct {
	preparing chan struct{} // a lock for which a caller can stop waiting
	prepared  atomic.Pointer[preparedTables]
	found     atomic.Pointer[Outbox] // a send has seen that its table exists
}

type preparedTables struct {
	inbox, outboxTable *table
	outbox             *Outbox
	limits             []serverLimit
}

// tablesIn returns the inbox, without a consumer, and the outbox that the service has in a kind of database.
func (s *service) tablesIn(database Database) (*Inbox, *Outbox) {
	inbox, outbox := inboxTable, outboxTable
	if database == PostgreSQL {
		inbox, outbox = serviceInbox, serviceOutbox
	}
	db, o := s.pool.DB(), s.opts
	return &Inbox{DB: db, Table: cmp.Or(o.InboxTable, inbox), AcceptCrashLoss: o.AcceptCrashLoss}, &Outbox{
		DB: db, Table: cmp.Or(o.OutboxTable, outbox), AcceptCrashLoss: o.AcceptCrashLoss, Tracing: o.Client.Tracing, owner: s,
	}
}

func usesServiceSchema(database Database, inbox *Inbox, outbox *Outbox) bool {
	inSchema := func(name string) bool { return newTable(database, name).schema() == serviceSchema }
	return database == PostgreSQL && (inSchema(inbox.Table) || inSchema(outbox.Table))
}

// DDL returns the statements that create the service's tables, as [Inbox.DDL] does. It does not use the database.
func (s *Service[Tx]) DDL(database Database) ([]string, error) {
	inbox, outbox := s.core.tablesIn(database)
	var schema []string
	if usesServiceSchema(database, inbox, outbox) {
		schema = []string{createSchema}
	}
	forInbox, err := inbox.DDL(database)
	if err != nil {
		return nil, err
	}
	forOutbox, err := outbox.DDL(database)
	return slices.Concat(schema, forInbox, forOutbox), err
}

// prepare returns the tables. Until it has succeeded once, it checks them and creates those that are missing.
func (s *service) prepare(ctx context.Context) (*preparedTables, error) {
	if t := s.tables.prepared.Load(); t != nil {
		return t, nil
	}
	ctx, cancel := context.WithTimeout(ctx, max(s.opts.Timeout, defaultTimeout))
	defer cancel()
	select {
	case s.tables.preparing <- struct{}{}:
		defer func() { <-s.tables.preparing }()
	case <-ctx.Done():
		return nil, fmt.Errorf("oncesql: waiting for the service's tables: %w", ctx.Err())
	}
	if t := s.tables.prepared.Load(); t != nil {
		return t, nil
	}
	t, err := s.prepareTables(ctx, poolOf(s.pool.DB()))
	if err != nil {
		return nil, err
	}
	s.tables.prepared.Store(t)
	return t, nil
}

// outboxFor returns the outbox for a send in tx. It needs no second connection unless it must create a table on a
// server, because all of a pool's connections may be those of such callers.
func (s *service) outboxFor(ctx context.Context, tx querier) (*Outbox, error) {
	if t := s.tables.prepared.Load(); t != nil {
		return t.outbox, nil
	}
	if outbox := s.tables.found.Load(); outbox != nil {
		return outbox, nil
	}
	database, err := databaseOf(ctx, tx)
	if err != nil {
		return nil, explainOpenRows(ctx, tx, err)
	}
	_, outbox := s.tablesIn(database)
	t := newTable(database, outbox.Table)
	if database == SQLite { // nothing is remembered, because a rollback would remove the table again
		if !s.opts.NoCreateTables {
			err = t.createOutboxIn(ctx, tx)
		}
		return outbox, err
	}
	switch exists, err := t.isVisibleIn(ctx, tx); {
	case err != nil:
		return nil, err
	case exists:
		s.tables.found.Store(outbox)
		return outbox, nil
	}
	_, err = s.prepare(ctx) // not in tx: MySQL would commit that, and PostgreSQL would make other processes wait for it
	return outbox, err
}

// isVisibleIn reports whether an outbox exists on a server. It leaves tx able to use one that is created afterwards.
func (t *table) isVisibleIn(ctx context.Context, tx querier) (bool, error) {
	if t.dialect == mysql { // the catalogue would begin a snapshot, which refuses later tables
		_, err := hasRow(ctx, tx, t.sql("SELECT 1 FROM {table}_locks WHERE 1 = 0"))
		if code, _ := codeOf(err); code.missingOrForbidden() {
			return false, nil
		}
		return err == nil, classifyOwn(ctx, t.wrap(err))
	}
	if t.schema() != "" { // the lookup of a name would remember a missing schema
		if exists, err := hasRow(ctx, tx, "SELECT 1 FROM pg_namespace WHERE nspname = $1", t.schema()); !exists {
			return false, classifyOwn(ctx, t.wrap(err))
		}
	}
	return t.has(ctx, tx, object{})
}

// createOutboxIn creates a missing outbox on SQLite, where tx may have the only right to write. It writes before it
// reads, because a transaction that has read does not wait for another writer.
func (t *table) createOutboxIn(ctx context.Context, tx querier) error {
	_, err := tx.Exec(ctx, t.sql(upgradeLocks[sqlite]))
	if err != nil {
		if err = t.createMissing(ctx, tx, outboxObjects(sqlite)[0]); err == nil {
			err = t.wrap(t.upgradeIn(ctx, tx))
		}
	}
	return classifyOwn(ctx, err)
}

func (s *service) prepareTables(ctx context.Context, db stdPool) (*preparedTables, error) {
	database, err := databaseOf(ctx, db)
	if err == nil {
		err = dialectOf[database].checkDurable(ctx, db, s.opts.AcceptCrashLoss)
	}
	if err != nil {
		return nil, err
	}
	inbox, outbox := s.tablesIn(database)
	t := &preparedTables{inbox: newTable(database, inbox.Table), outbox: outbox}
	t.outboxTable = newTable(database, outbox.Table)
	if database == PostgreSQL {
		if t.limits, err = readServerLimits(ctx, db); err != nil {
			return nil, classifyOwn(ctx, fmt.Errorf("oncesql: reading the database's settings: %w", err))
		}
		if err := s.checkNoOtherTables(ctx, db); err != nil {
			return nil, err
		}
		if err := s.checkDriver(ctx, db); err != nil {
			return nil, err
		}
	}
	if s.opts.NoCreateTables {
		err = checkExist(ctx, db, t.inbox, t.outboxTable)
	} else {
		err = createTables(ctx, database, inbox, outbox)
	}
	return t, err
}

func checkExist(ctx context.Context, db querier, tables ...*table) error {
	for _, t := range tables {
		if exists, err := t.has(ctx, db, object{}); !exists {
			return cmp.Or(err, t.wrap(errors.New("it is missing, and NoCreateTables is set: run the statements of DDL")))
		}
	}
	return nil
}

func createTables(ctx context.Context, database Database, inbox *Inbox, outbox *Outbox) error {
	if usesServiceSchema(database, inbox, outbox) {
		err := inTx(ctx, inbox.DB, func(tx querier) error { return createServiceSchema(ctx, tx) })
		if err != nil {
			return fmt.Errorf("oncesql: creating the schema %s: %w; run the statements of DDL as a user who may, "+
				"or name tables in another schema", serviceSchema, err)
		}
	}
	if err := inbox.CreateTable(ctx); err != nil {
		return err
	}
	return outbox.CreateTable(ctx)
}

// createServiceSchema asks the catalogue first, because even IF NOT EXISTS needs the permission to create schemas.
func createServiceSchema(ctx context.Context, tx querier) error {
	if _, err := newTable(PostgreSQL, serviceSchema).exec(ctx, tx, lockCreation); err != nil {
		return err
	}
	exists, err := hasRow(ctx, tx, "SELECT 1 FROM pg_namespace WHERE nspname = '"+serviceSchema+"'")
	if err != nil || exists {
		return err
	}
	if _, err := tx.Exec(ctx, createSchema); err != nil {
		return err
	}
	if isDefault, err := hasRow(ctx, tx, "SELECT 1 WHERE current_schema() = '"+serviceSchema+"'"); !isDefault {
		return err
	}
	return errors.New("it would become the user's default schema, where generated migrations drop our tables: " +
		"give the user another name or search_path")
}

// findByColumns selects a table that has three columns, other than the one named last. Views come first, because
// programs know a table by its view.
const findByColumns = `SELECT CAST(CAST(c.oid AS regclass) AS text) FROM pg_class c
	JOIN pg_namespace n ON n.oid = c.relnamespace JOIN pg_attribute a ON a.attrelid = c.oid
	WHERE c.relkind IN ('r', 'p', 'v') AND a.attname IN ($1, $2, $3) AND n.nspname || '.' || c.relname <> $4
	GROUP BY c.oid HAVING count(*) = 3 ORDER BY max(CAST(c.relkind AS text)) DESC, 1 LIMIT 1`

// checkNoOtherTables keeps a program that has used an Inbox or an Outbox from beginning again with empty tables. It
// would repeat the work of redelivered messages, and leave stored ones behind.
func (s *service) checkNoOtherTables(ctx context.Context, db querier) error {
	for _, kind := range []struct {
		option, named, own string
		columns            []any
	}{
		{"InboxTable", s.opts.InboxTable, serviceInbox, []any{"consumer", "id", "handled_at"}},
		{"OutboxTable", s.opts.OutboxTable, serviceOutbox, []any{"seq", "order_key", "message"}},
	} {
		if kind.named != "" {
			continue
		}
		others, err := queryAll(ctx, db, oneText, findByColumns, append(kind.columns, kind.own)...)
		exists := false // only a service, or its DDL, creates the default tables
		if len(others) > 0 {
			exists, err = newTable(PostgreSQL, kind.own).has(ctx, db, object{})
		}
		if err != nil {
			return classifyOwn(ctx, fmt.Errorf("oncesql: looking for earlier tables: %w", err))
		}
		if len(others) > 0 && !exists {
			return fmt.Errorf("oncesql: the database has the table %s already: to keep it, set ServiceOptions.%s to its "+
				"name, spelled as before; if it is another program's, set that to %s", others[0], kind.option, kind.own)
		}
	}
	return nil
}

// checkDriver reports a PostgreSQL driver that hides a cancelled wait for the standby, if there is a standby.
func (s *service) checkDriver(ctx context.Context, db stdPool) error {
	if lacksStandby(ctx, db) {
		return nil
	}
	conn, err := db.DB().Conn(ctx)
	if err != nil {
		return classifyOwn(ctx, fmt.Errorf("oncesql: connecting to the database: %w", err))
	}
	defer func() { _ = conn.Close() }() // it only returns to the pool
	return conn.Raw(func(driverConn any) error {
		pgx := pgxConn(untraced(driverConn))
		if !pgx.IsValid() || pgx.MethodByName("Config").Call(nil)[0].Elem().FieldByName("OnNotice").IsNil() {
			s.report(errors.New("oncesql: this pool hides a commit that has not reached the standby: " +
				"open it with oncepgx.Open, or set its OnNotice to oncepgx.OnNotice"))
		}
		return nil
	})
}

package oncesql

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/oncemq/oncemq"
)

// scope is the settings by which a database finds a table and allows its use. An inbox's function may change them, as
// for a tenant, and so hide the inbox's table. On MariaDB, searchPath is the current database. SQLite has neither.
type scope struct{ role, searchPath string }

// scopeHistory is what an inbox remembers of its connections' scopes. It is safe for concurrent use.
type scopeHistory struct {
	home    atomic.Pointer[scope] // as it was before the first call of the function
	changed atomic.Bool           // the function may have changed the scope of a session
}

var changesSession = regexp.MustCompile(
	`(?i)(^|;|\*/)\s*(USE|SET\s+(SESSION\s+)?(ROLE|SCHEMA|search_path))\b|set_config\(\s*'(role|search_path)'.*false`)

// saw notes a statement of the function. h may be nil.
func (h *scopeHistory) saw(statement string) {
	if h != nil && !h.changed.Load() && changesSession.MatchString(statement) {
		h.changed.Store(true)
	}
}

// homeOrDefault returns home if the table has ever been found. Otherwise it enters and returns the scope of
// PostgreSQL's login, because a pooler passes on a SET of any process.
func (h *scopeHistory) homeOrDefault(ctx context.Context, d dialect, tx *sql.Tx) (scope, error) {
	if home := h.home.Load(); home != nil {
		return *home, nil
	}
	if d == postgres {
		const reset = "SELECT set_config('role', NULL, true), set_config('search_path', NULL, true)"
		if _, err := tx.ExecContext(ctx, reset); err != nil {
			return scope{}, err
		}
	}
	return d.scopeOf(ctx, tx)
}

func (d dialect) scopeOf(ctx context.Context, q querier) (s scope, err error) {
	switch d {
	case postgres:
		const query = "SELECT current_setting('role'), current_setting('search_path')"
		err = q.QueryRowContext(ctx, query).Scan(&s.role, &s.searchPath)
	case mariadb:
		const query = "SELECT COALESCE(CURRENT_ROLE(), ''), COALESCE(DATABASE(), '')"
		err = q.QueryRowContext(ctx, query).Scan(&s.role, &s.searchPath)
	case sqlite:
	}
	return s, err
}

// enter sets s until the end of PostgreSQL's transaction.
func (s scope) enter(ctx context.Context, q querier) error {
	const statement = "SELECT set_config('role', $1, true), set_config('search_path', $2, true)"
	_, err := q.ExecContext(ctx, statement, s.role, s.searchPath)
	return err
}

// pinnedTo returns a table that MariaDB still finds after USE.
func (t *table) pinnedTo(s scope) *table {
	if t.dialect != mariadb || strings.Contains(t.name, ".") {
		return t
	}
	return &table{dialect: mariadb, name: t.name, qualifier: "`" + strings.ReplaceAll(s.searchPath, "`", "``") + "`."}
}

// completeInScope is complete, in the scope from before the work.
func (a attempt) completeInScope(ctx context.Context, q querier) error {
	return a.inScope(ctx, q, a.complete)
}

func (a attempt) inScope(ctx context.Context, q querier, step func(context.Context, querier) error) error {
	if a.dialect != postgres {
		return step(ctx, q)
	}
	after, err := a.dialect.scopeOf(ctx, q)
	if err != nil {
		return err
	}
	if after == a.scope {
		return step(ctx, q)
	}
	if err := a.scope.enter(ctx, q); err != nil {
		return err
	}
	if err := step(ctx, q); err != nil {
		return err
	}
	return after.enter(ctx, q) // for deferred triggers
}

// explainHidden returns a mistake if the pool's next connection has a scope that hides the table, and otherwise cause.
// It does not undo the change, because the program may rely on it to reach the right tenant.
func (b *Inbox) explainHidden(ctx context.Context, cause error) error {
	t := b.lazy.found.Load()
	code, _ := codeOf(cause)
	if t == nil || !code.missingOrForbidden() {
		return cause
	}
	_ = inTx(ctx, b.DB, func(tx *sql.Tx) error { // after an error, the next attempt asks again
		now, err := t.scopeOf(ctx, tx)
		if err != nil {
			return err
		}
		home, err := b.scopes.homeOrDefault(ctx, t.dialect, tx)
		if err != nil || now == home {
			return err
		}
		had, err := t.accessIn(ctx, tx, home)
		if err != nil {
			return err
		}
		if t.dialect == mariadb && now.role != home.role && code.number != noSuchTable {
			had = 1 // MariaDB cannot enter a role for one transaction
		}
		has, err := t.accessIn(ctx, tx, now)
		if err == nil && has < had {
			cause = t.hidden()
		}
		return err
	})
	return cause
}

func (t *table) hidden() error {
	return mistake(fmt.Errorf("oncesql: a SET search_path, SET ROLE or USE has outlasted its transaction, "+
		"and hides the table %s: use SET LOCAL, or on MariaDB put the database in Inbox.Table "+
		"and grant the role access; then make any pooler reconnect", t.name))
}

// checkSameTable returns a mistake if earlier work has left a scope that finds another table of the inbox's name. That
// table lacks the rows of handled messages. Scopes that the function has not caused are the caller's choice.
func (a attempt) checkSameTable(ctx context.Context) error {
	home := *a.scopes.home.Load()
	if home == a.scope || !a.scopes.changed.Load() || strings.Contains(a.name, ".") {
		return nil
	}
	was, err := a.locate(ctx, a.tx, home)
	if err != nil {
		return oncemq.RetryLater(a.wrap(err))
	}
	is, err := a.locate(ctx, a.tx, a.scope)
	if err != nil {
		return oncemq.RetryLater(a.wrap(err))
	}
	if is != was {
		return a.hidden()
	}
	return nil
}

// locate identifies the table that s finds by a name without a schema. On PostgreSQL it enters s.
func (t *table) locate(ctx context.Context, q querier, s scope) (place string, err error) {
	if t.dialect == mariadb {
		return s.searchPath, nil
	}
	if err := s.enter(ctx, q); err != nil {
		return "", err
	}
	err = q.QueryRowContext(ctx, t.sql("SELECT concat(to_regclass('{table}')::oid)")).Scan(&place)
	return place, err
}

const noSuchTable = 1146 // on MariaDB

func (c errorCode) missingOrForbidden() bool {
	return c.state == "42P01" || c.state == "42501" || c.dialect == mariadb &&
		slices.Contains([]int64{1044, 1142, noSuchTable}, c.number)
}

// accessIn returns 0 if s does not find the table. Otherwise the result grows with the rights that s has on it.
func (t *table) accessIn(ctx context.Context, tx *sql.Tx, s scope) (access int, err error) {
	schema, base, qualified := strings.Cut(t.name, ".")
	if !qualified {
		schema, base = "", t.name
	}
	if t.dialect == mariadb {
		const query = "SELECT count(*) FROM information_schema.tables WHERE table_name = ? AND table_schema = ?"
		err = tx.QueryRowContext(ctx, query, base, cmp.Or(schema, s.searchPath)).Scan(&access)
		return access, err
	}
	if err := s.enter(ctx, tx); err != nil {
		return 0, err
	}
	const query = `SELECT count(*) FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace,
		unnest(ARRAY['SELECT', 'INSERT', 'UPDATE']) AS wanted
		WHERE relname = $1 AND (nspname = $2 OR $2 = '' AND pg_table_is_visible(c.oid))
		AND has_schema_privilege(n.oid, 'USAGE') AND has_any_column_privilege(c.oid, wanted)`
	err = tx.QueryRowContext(ctx, query, base, schema).Scan(&access)
	return access, err
}

package oncesql

import (
	"context"
	"database/sql"
	"fmt"
)

// A fence keeps the function of an XA branch on PostgreSQL from committing work outside that branch.
//
// The server refuses the writes that follow a rollback, because the session is read-only except for one transaction.
// That transaction also lifts the fence, which lasts only if it commits. And the server refuses a commit, because that
// would run the query of a held cursor, which fails.
const (
	passFence    = "SET TRANSACTION READ WRITE; RESET default_transaction_read_only"
	forbidCommit = "DECLARE oncesql_guard CURSOR WITH HOLD FOR SELECT current_setting('the function must not commit')"
	allowCommit  = "CLOSE oncesql_guard"
)

// raiseFence reports whether conn, which has no transaction open, may now have a fence. It leaves alone a session that
// is read-only, or would be after a reset. Behind a pooler, the fence would stay with a server connection that serves
// other clients. A pooler gives its clients process IDs of its own, which only pgx reveals.
func raiseFence(ctx context.Context, conn *sql.Conn) (fenced bool, err error) {
	var pid uint64
	err = conn.Raw(func(driverConn any) error {
		if pgx := pgxConn(driverConn); pgx.IsValid() {
			pid = pgx.MethodByName("PgConn").Call(nil)[0].MethodByName("PID").Call(nil)[0].Uint()
		}
		return nil
	})
	if pid == 0 {
		return false, err
	}
	result, err := conn.ExecContext(ctx, fmt.Sprintf("SELECT set_config('default_transaction_read_only', 'on', false) "+
		"WHERE pg_backend_pid() = %d AND current_setting('transaction_read_only') = 'off' "+
		"AND set_config('default_transaction_read_only', NULL, true) = 'off'", pid))
	if err != nil {
		return true, err
	}
	n, err := result.RowsAffected()
	return n > 0 || err != nil, err
}

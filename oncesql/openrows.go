package oncesql

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
)

// ErrRowsOpen means that a transaction could not continue because the application had not closed its sql.Rows. Nothing
// was committed. The error counts towards the redelivery limit, because another attempt would fail in the same way.
var ErrRowsOpen = errors.New("oncesql: sql.Rows are still open in the database transaction: close them first")

// isBusy reports whether err is that of pgx, go-sql-driver or lib/pq for a connection with unread rows.
func isBusy(err error) bool {
	return anyCause(err, func(cause error) bool {
		text := cause.Error()
		return text == "conn busy" || text == "busy buffer" ||
			text == "pq: there is already a query being processed on this connection"
	})
}

// explainOpenRows replaces the error of a statement on q with ErrRowsOpen, if open rows kept it from the database. Call
// it before the rollback, which closes them.
func explainOpenRows(ctx context.Context, q querier, err error) error {
	cause := err
	if tx, ok := q.(*sql.Tx); ok && errors.Is(err, driver.ErrBadConn) { // pgx tells the cause only to Prepare
		_, cause = tx.PrepareContext(ctx, "SELECT 1") // the end of tx closes the statement
	}
	if isBusy(cause) {
		return ErrRowsOpen
	}
	return err
}

// rowsOpen asks the driver itself, because a statement that fails on a sql.Conn may wait for the rows to be closed.
func rowsOpen(ctx context.Context, conn *sql.Conn) (open bool) {
	_ = conn.Raw(func(inner any) error { // a closed connection has no rows
		if pgx := pgxConn(inner); pgx.IsValid() {
			open = pgx.MethodByName("PgConn").Call(nil)[0].MethodByName("IsBusy").Call(nil)[0].Bool()
		} else if execer, ok := inner.(driver.ExecerContext); ok {
			_, err := execer.ExecContext(ctx, "SELECT 1", nil)
			if errors.Is(err, driver.ErrBadConn) {
				_, err = inner.(driver.Conn).Prepare("SELECT 1")
			}
			open = isBusy(err)
		}
		return nil
	})
	return open
}

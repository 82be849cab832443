package oncesql

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"

	"github.com/oncemq/oncemq"
)

// ErrRowsOpen means that a transaction could not continue because the application had not closed its sql.Rows. Nothing
// was committed. The error counts towards the redelivery limit, because another attempt would fail in the same way.
//
// In a transaction that the application has begun itself, go-sql-driver may report open rows as a lost connection.
var ErrRowsOpen = errors.New("oncesql: a query's rows are still open in the database transaction: close them first")

// isBusy reports whether err is that of pgx or go-sql-driver for a connection with unread rows.
func isBusy(err error) bool {
	return anyCause(err, func(cause error) bool { return cause.Error() == "conn busy" || cause.Error() == "busy buffer" })
}

// explainOpenRows replaces the error of a statement on q with ErrRowsOpen, if open rows kept it from the database. Call
// it before the rollback, which closes them.
func explainOpenRows(ctx context.Context, q querier, err error) error {
	cause := err
	if tx, ok := q.Owner().(*sql.Tx); ok && errors.Is(err, driver.ErrBadConn) { // pgx tells the cause only to Prepare
		_, cause = tx.PrepareContext(ctx, "SELECT 1") // the end of tx closes the statement
	}
	if isBusy(cause) {
		return ErrRowsOpen
	}
	return err
}

// hasUnreadRows asks go-sql-driver, which would answer a statement by closing the connection. The only other reason for
// an invalid connection is an error that the function has ignored.
func hasUnreadRows(conn *sql.Conn) (unread bool) {
	_ = conn.Raw(func(inner any) error { // a closed connection has no rows
		validator, ok := inner.(driver.Validator)
		unread = ok && !validator.IsValid()
		return nil
	})
	return unread
}

// checkIdle returns ErrRowsOpen or the error of a lost connection if conn can run no statement. It asks the driver
// itself, because a statement that fails on a sql.Conn may wait for the rows to be closed.
func (d dialect) checkIdle(ctx context.Context, conn *sql.Conn) error {
	if d == mysql && hasUnreadRows(conn) {
		return ErrRowsOpen
	}
	var err error
	_ = conn.Raw(func(inner any) error { // on a closed connection, the next statement fails at once
		if c, ok := inner.(driverConn); ok {
			if _, err = c.ExecContext(ctx, "SELECT 1", nil); errors.Is(err, driver.ErrBadConn) {
				_, err = c.PrepareContext(ctx, "SELECT 1")
			}
		}
		return nil
	})
	switch _, answered := codeOf(err); {
	case isBusy(err):
		return ErrRowsOpen
	case err == nil, errors.Is(err, driver.ErrSkip), answered && !oncemq.IsRetryLater(Classify(err)):
		return nil
	}
	return environmental(fmt.Errorf("oncesql: checking the database transaction: %w", err))
}

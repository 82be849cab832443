package oncesql

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"io"
	"net"
	"reflect"
	"slices"
	"strings"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/client/received"
)

// Classify decides whether an error from database/sql is the fault of the message being handled. It marks these
// errors with [oncemq.RetryLater], so that they do not count towards the redelivery limit:
//   - Conflicts: deadlocks, serialization failures, and lock or statement timeouts.
//   - The environment: a lost connection, a read-only database, a full disk, a lack of memory or connections, a
//     missing permission, and a missing table or column.
//
// It returns any other error unchanged, such as a violated constraint or an invalid value. The same goes for
// nil, and for an error that is already marked by oncemq.RetryLater or oncemq.Reject.
//
// Classify treats io.ErrUnexpectedEOF and any *net.OpError as a lost connection. So pass it only the error of a
// statement or a commit, and not that of a whole handler, whose decoder or own network call may return the same.
// [InTx], oncepgx.Handle and the types of this package classify errors themselves, and can tell the two apart.
func Classify(err error) error {
	return classify(err, errors.Is(err, io.ErrUnexpectedEOF))
}

// classify is classifyDatabaseError, but takes the failure of any socket for that of the database.
func classify(err error, disconnected bool) error {
	_, isNetwork := errors.AsType[*net.OpError](err)
	return classifyDatabaseError(err, disconnected || isNetwork)
}

// classifyDatabaseError decides by the database's error code if err has one. Otherwise it looks for a driver's report
// of a lost connection; disconnected is set if the caller has other evidence of that.
func classifyDatabaseError(err error, disconnected bool) error {
	if err == nil || errors.Is(err, oncemq.ErrRetryLater) || errors.Is(err, oncemq.ErrRejected) {
		return err
	}
	code, answered := codeOf(err)
	lost := !answered && (disconnected || isConnectionError(err))
	if lost || code.transient() {
		return environmental(err)
	}
	return err
}

// environmental marks an error that no message can have caused. A closed sql.DB and a connection string that pgx cannot
// parse are mistakes.
func environmental(err error) error {
	if anyCause(err, func(cause error) bool {
		return cause.Error() == "sql: database is closed" || reflect.TypeOf(cause).String() == "*pgconn.ParseConfigError"
	}) {
		return mistake(err)
	}
	return oncemq.RetryLater(err)
}

// mistake marks an error in the program, which waiting cannot cure. It counts no failure, and ends Consume and Relay.
func mistake(err error) error { return oncemq.RetryLater(&received.Mistake{Err: err}) }

// classifyOwn classifies the error of one of this package's own statements. If the database did not send the
// error and the caller did not cause it, the connection has failed.
func classifyOwn(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return err
	}
	return classify(err, !errors.Is(err, sql.ErrTxDone))
}

func isConnectionError(err error) bool {
	if errors.Is(err, driver.ErrBadConn) || errors.Is(err, sql.ErrConnDone) {
		return true
	}
	return anyCause(err, func(cause error) bool {
		// These are the sentinels of go-sql-driver and pgx, which this package does not import.
		text := cause.Error()
		return text == "invalid connection" || text == "conn closed" || strings.HasPrefix(text, "failed to connect to `")
	})
}

// anyCause reports whether match is true of err or of an error that it wraps.
func anyCause(err error, match func(error) bool) bool {
	if err == nil {
		return false
	}
	if match(err) {
		return true
	}
	if joined, ok := err.(interface{ Unwrap() []error }); ok {
		return slices.ContainsFunc(joined.Unwrap(), func(e error) bool { return anyCause(e, match) })
	}
	return anyCause(errors.Unwrap(err), match)
}

// errorCode is an error as the database reported it.
type errorCode struct {
	dialect dialect
	state   string // the SQLSTATE; SQLite has none
	number  int64  // MariaDB's error number, or SQLite's result code
	text    string
}

// codeOf finds the first database error among err's causes.
func codeOf(err error) (code errorCode, found bool) {
	anyCause(err, func(cause error) bool {
		code, found = driverCode(cause)
		return found
	})
	return code, found
}

// driverCode reads the error types of pgx, lib/pq, go-sql-driver and the SQLite drivers, by their shape.
func driverCode(err error) (errorCode, bool) {
	if pg, ok := err.(interface{ SQLState() string }); ok {
		return errorCode{dialect: postgres, state: pg.SQLState()}, true
	}
	value := reflect.Indirect(reflect.ValueOf(err))
	if value.Kind() != reflect.Struct {
		return errorCode{}, false
	}
	if number, ok := integer(value.FieldByName("Number")); ok && value.Type().Name() == "MySQLError" {
		code := errorCode{dialect: mysql, number: number, text: err.Error()}
		if state := value.FieldByName("SQLState"); state.IsValid() {
			if letters, ok := state.Interface().([5]byte); ok {
				code.state = string(letters[:])
			}
		}
		return code, true
	}
	if !strings.Contains(value.Type().PkgPath(), "sqlite") {
		return errorCode{}, false
	}
	result := value.FieldByName("Code")
	if method := reflect.ValueOf(err).MethodByName("Code"); method.IsValid() &&
		method.Type().NumIn() == 0 && method.Type().NumOut() == 1 {
		result = method.Call(nil)[0]
	}
	number, ok := integer(result)
	return errorCode{dialect: sqlite, number: number & 0xff, text: err.Error()}, ok
}

func integer(v reflect.Value) (int64, bool) {
	switch {
	case v.CanInt():
		return v.Int(), true
	case v.CanUint():
		return int64(v.Uint()), true
	}
	return 0, false
}

// transientStates are the SQLSTATEs, and classes of them, that are not the message's fault.
var transientStates = []string{
	"08",                      // connection
	"25006", "25P03", "25P04", // read-only; timeouts of the transaction
	"26000", "42P05", // behind a pooler, a prepared statement is missing or belongs to another client
	"28",       // login
	"3D", "3F", // missing database or schema
	"40000", "40001", "40003", "40P01", // serialization failure, deadlock
	"42501",                            // permission
	"42P01", "42703", "42S02", "42S22", // missing table or column
	"53",                      // disk, memory, connections
	"55",                      // lock not available, or a feature that is turned off
	"57", "58", "70100", "72", // shutdown, cancelled statement, I/O, snapshot too old
	"HY001",                   // memory
	"XA100", "XA102", "XA106", // XA branch rolled back by a conflict or timeout
	"XX001", "XX002", // corruption
}

// transientMySQL are the errors for which MariaDB has only a general SQLSTATE, such as HY000.
var transientMySQL = []int64{
	1020, 1205, 1206, 1412, 1615, // changed row, lock wait timeout, full lock table, changed table
	1036, 1290, 1836, // read-only
	3, 1021, 1024, 1026, 1030, 1114, 1180, 1598, 1712, 1932, // disk and storage engine
	1041, 1135, 1203, 1226, 1461, 1637, // resources
	1044, 1049, 1142, 1143, 1227, 1370, // permission, missing database
	3024, 3100, 3101, 3572, 4031, // MySQL's statement timeout, group replication, NOWAIT and idle connection
}

// transientSQLite are SQLite's primary result codes for locks (5, 6, 15), permissions (3, 8, 23), memory (7),
// interruptions (9) and files (10, 11, 13, 14, 26).
var transientSQLite = []int64{3, 5, 6, 7, 8, 9, 10, 11, 13, 14, 15, 23, 26}

// Errors of MariaDB that their SQLSTATE puts into the wrong class.
const (
	mysqlPacketTooLarge = 1153 // 08S01, but the same statement always fails
	mysqlWrongXAState   = 1399 // after a deadlock, every statement of an XA branch fails with this
)

func (c errorCode) transient() bool {
	switch {
	case c.dialect == sqlite:
		missing := strings.Contains(c.text, "no such table") || strings.Contains(c.text, "no such column") ||
			strings.Contains(c.text, "has no column named")
		return slices.Contains(transientSQLite, c.number) || (c.number == 1 && missing)
	case c.number == mysqlPacketTooLarge:
		return false
	case c.number == mysqlWrongXAState:
		return strings.Contains(c.text, "ROLLBACK ONLY")
	}
	return slices.Contains(transientMySQL, c.number) ||
		slices.ContainsFunc(transientStates, func(prefix string) bool { return strings.HasPrefix(c.state, prefix) })
}

// noTransaction reports whether a statement has failed because its transaction, or its savepoint, is gone.
func (c errorCode) noTransaction() bool {
	const mysqlNoSuchSavepoint = 1305
	switch c.dialect {
	case postgres:
		return c.state == "25P01" || c.state == postgresAborted || c.state == postgresNoSavepoint
	case mysql:
		return c.number == mysqlNoSuchSavepoint || (c.number == mysqlWrongXAState && c.transient())
	default:
		return strings.Contains(c.text, "no such savepoint")
	}
}

// postgresAborted is the SQLSTATE of each statement that follows a failed one. The transaction is still open.
const postgresAborted = "25P02"

const postgresNoSavepoint, postgresDivisionByZero = "3B001", "22012"

// rollsBack reports whether the database itself may end a transaction with this error.
func (c errorCode) rollsBack() bool {
	const sqliteGeneral = 1
	if c.dialect == sqlite {
		return c.number != sqliteGeneral
	}
	return strings.HasPrefix(c.state, "40") || slices.Contains([]int64{1020, 1205, 1206}, c.number)
}

// refusesCommit reports whether a COMMIT that has failed with this error is certainly undone: by a conflict, a deferred
// constraint or a trigger. With others, such as a terminated session, it may have been waiting for the standby.
func (c errorCode) refusesCommit() bool {
	if c.dialect == sqlite {
		return true
	}
	class := c.state[:min(len(c.state), 2)]
	return (class == "40" && c.state != "40003") || class == "22" || class == "23" || class == "P0"
}

func (c errorCode) missingOrForbidden() bool {
	return c.state == "42P01" || c.state == "42501" || slices.Contains([]int64{1044, 1109, 1142, 1146}, c.number)
}

// lacksResources reports whether the server is out of disk, memory or connections, or is shutting down.
func (c errorCode) lacksResources() bool {
	return slices.ContainsFunc([]string{"08", "53", "57P"}, func(class string) bool {
		return strings.HasPrefix(c.state, class)
	})
}

func (c errorCode) readOnly() bool { return c.state == "25006" || c.number == 1290 || c.number == 1836 }

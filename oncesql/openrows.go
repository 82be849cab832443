package oncesql

import (
	"errors"
	"reflect"
	"sync/atomic"
)

// ErrRowsOpen means that a transaction could not continue because the application had not closed its sql.Rows. Nothing
// was committed. The error counts towards the redelivery limit, because another attempt would fail in the same way.
var ErrRowsOpen = errors.New("oncesql: sql.Rows are still open in the database transaction: close them first")

// rowsOpen reports whether q, an idle *sql.Tx or *sql.Conn, has rows that were not closed.
//
// Drivers fail the next statement as if the connection were lost, and database/sql has no way to ask. But open rows
// hold a read lock on their owner, whose readers can be counted. If a Go release moves that lock, this returns false
// and TestOpenRowsNeverLoop fails.
func rowsOpen(q querier) bool {
	v := reflect.Indirect(reflect.ValueOf(q))
	for _, name := range []string{"closemu", "readerCount"} {
		if v.Kind() != reflect.Struct {
			return false
		}
		v = v.FieldByName(name)
	}
	if !v.CanAddr() || v.Type() != reflect.TypeFor[atomic.Int32]() {
		return false
	}
	return (*atomic.Int32)(v.Addr().UnsafePointer()).Load() > 0
}

// explainOpenRows replaces the error of a statement on q with ErrRowsOpen, if open rows kept it from the database. Call
// it before the rollback, which closes them.
func explainOpenRows(q querier, err error) error {
	if _, answered := codeOf(err); err != nil && !answered && rowsOpen(q) {
		return ErrRowsOpen
	}
	return err
}

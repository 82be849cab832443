// Package sqltx lets oncesql remember something about a SQL transaction of the program, whose end it does not see.
// Package oncepgx shows one transaction as several values of sql.Tx, and so names the real one in the context.
package sqltx

import (
	"context"
	"database/sql"
	"reflect"
	"runtime"
	"sync"
	"sync/atomic"
	"weak"
)

type ownerKey struct{}

// memos maps a weak pointer to each transaction to its *atomic.Value.
var memos sync.Map

// WithOwner returns a context in which any sql.Tx stands for owner. That has an effect only if owner is a pointer.
func WithOwner(ctx context.Context, owner any) context.Context {
	return context.WithValue(ctx, ownerKey{}, owner)
}

// Memo returns a value that lasts until the transaction is garbage. Its content must not refer to the transaction.
func Memo(ctx context.Context, tx *sql.Tx) *atomic.Value {
	if owner := ctx.Value(ownerKey{}); reflect.ValueOf(owner).Kind() == reflect.Pointer {
		return MemoOf(owner)
	}
	return MemoOf(tx)
}

// MemoOf is Memo for any pointer. For another value, the result is always new.
func MemoOf(pointer any) *atomic.Value {
	value := reflect.ValueOf(pointer)
	if value.Kind() != reflect.Pointer {
		return new(atomic.Value)
	}
	owner := (*byte)(value.UnsafePointer()) // never dereferenced, but a weak pointer needs a type
	key := weak.Make(owner)
	memo, known := memos.LoadOrStore(key, new(atomic.Value))
	if !known {
		runtime.AddCleanup(owner, memos.Delete, any(key))
	}
	return memo.(*atomic.Value)
}

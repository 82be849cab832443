package otherdb

import (
	"context"
	"database/sql"
)

// Pool is the database of a service. A native transaction is of the type that the program's functions get.
type Pool interface {
	// DB returns the pool for the relay and for single statements.
	DB() *sql.DB
	// Work returns the pool in which the service begins the transactions that it passes to Call.
	Work() *sql.DB
	// Size returns the most connections that the two can have together, or 0 if there is no limit.
	Size() int
	// Grow raises Size to n if the service has opened the pool, and the program has not chosen its size.
	Grow(n int) error
	// Call calls fn with the native form of view. The transaction ends when ctx does, even if fn goes on.
	Call(ctx context.Context, view *sql.Tx, fn func(tx any) error) error
	// AsSQL calls fn with a sql.Tx that runs its statements in a native transaction.
	AsSQL(ctx context.Context, tx any, fn func(context.Context, *sql.Tx) error) error
	// Close closes what the service has opened. It may wait for connections that are in use, and be called again.
	Close()
}

// Counter is a native transaction whose statements bypass database/sql.
type Counter interface {
	// Statements returns how many have begun. It is safe for concurrent use.
	Statements() int64
	// WasCutOff reports whether one has lost the connection. Call it only once the program's function has returned.
	WasCutOff() bool
}

// InitService sets up a new *oncesql.Service of any type, with its *oncesql.ServiceOptions. Package oncesql assigns it.
var InitService func(service any, name, urls string, pool Pool, opts any) error

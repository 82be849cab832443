package received

import (
	"errors"
	"time"
)

// Batching makes a service's workers call their handler for several messages at once; see PartOf.
type Batching struct {
	Size, Bytes int
	Wait        time.Duration
}

// Scope says which messages of a batch an error concerns.
type Scope uint8

// The scopes.
const (
	// Unknown makes the worker run the two halves of the batch.
	Unknown Scope = iota
	// OneMessage makes it run the message at the index alone, between the others. The program has seen none of them.
	OneMessage
	// EachMessage gives the error to all messages.
	EachMessage
	// NoMessage is an outage. The first message keeps the reason, and the others are released.
	NoMessage
)

// ScopedError is the error of a batch whose scope is known.
type ScopedError struct {
	Err   error
	Scope Scope
	Index int // for OneMessage
}

// WithScope returns a ScopedError.
func WithScope(scope Scope, err error) error { return &ScopedError{Err: err, Scope: scope} }

// AtIndex returns an error with the scope OneMessage.
func AtIndex(index int, err error) error {
	return &ScopedError{Err: err, Scope: OneMessage, Index: index}
}

// ScopeOf returns the outermost scope of err, and its index.
func ScopeOf(err error) (scope Scope, index int) {
	if scoped, ok := errors.AsType[*ScopedError](err); ok {
		return scoped.Scope, scoped.Index
	}
	return Unknown, 0
}

// Error returns the text of Err.
func (e *ScopedError) Error() string { return e.Err.Error() }

// Unwrap returns Err.
func (e *ScopedError) Unwrap() error { return e.Err }

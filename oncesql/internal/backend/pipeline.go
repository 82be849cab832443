package backend

import (
	"context"
	"errors"
	"regexp"
)

// Pipeline is a Conn that can hold statements back until its next round trip. The server gets all statements in the
// order of the calls. If a held one fails or cannot be sent, the transaction cannot commit, and the error is also that
// of Call or Commit.
type Pipeline interface {
	// CanHold is false unless a failure would end the transaction in any case. So it is false while the program may have
	// a savepoint. Before the first round trip, it is true only if the connection has just answered.
	CanHold() bool
	// Hold calls render when the statements are sent, so that more work can join them until then.
	Hold(render func() []Statement)
	// Flush sends the held statements.
	Flush(ctx context.Context) error
	// Prepare makes a statement independent of the role and search path from before its own round trip, if it can.
	Prepare(ctx context.Context, text string) (isPrepared bool, err error)
}

// Statement is a single statement whose text is one of a few, because a driver may cache it.
type Statement struct {
	Text string
	Args []any
	// Into, unless it is nil, gets the first row.
	Into []any
	// Explain, unless it is nil, replaces the statement's error.
	Explain func(error) error
}

// Fail returns the statement's error for a cause, which may be nil.
func (s Statement) Fail(cause error) error {
	if cause == nil || s.Explain == nil {
		return cause
	}
	return s.Explain(cause)
}

// ErrNotCommitted marks an error of Commit if a held statement has kept the server from even trying.
var ErrNotCommitted = errors.New("the commit was skipped")

// Guard is the savepoint that shows whether a transaction is still the same.
const Guard = "oncesql_guard"

var setsLevel = regexp.MustCompile(`(?i)^\s*SET\s+TRANSACTION\s+ISOLATION\s+LEVEL\s+(SERIALIZABLE|RE\w+\s+\w+)`)

// AllowLevel returns the text for a function's first statement. PostgreSQL refuses a new isolation level after Guard.
func AllowLevel(text string) string {
	if set := setsLevel.FindString(text); set != "" {
		return "RELEASE " + Guard + "; " + set + "; SAVEPOINT " + Guard + "; " + text
	}
	return text
}

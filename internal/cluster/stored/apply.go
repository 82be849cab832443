package stored

import (
	"errors"
	"fmt"
	"runtime/debug"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
)

// ErrApplyPanicked means that an entry that every node has to apply triggers a bug in the program.
var ErrApplyPanicked = errors.New("oncemq: this entry triggers a bug in the broker on every node; report it with " +
	"the log, then run a version that fixes it, or let \"oncemq fsck\" choose between \"oncemq recover skip\" " +
	"and \"oncemq msg export --all\"")

// Applier is the part of [state.Machine] that applies entries.
type Applier interface {
	Apply(index uint64, entry []byte, out state.Changes, effects []command.Effect) ([]command.Effect, error)
}

// ApplyPanic is the error for a panic of the state machine. It wraps ErrApplyPanicked.
type ApplyPanic struct {
	// Index and Term name the entry, and Value is what the machine panicked with.
	Index, Term uint64
	Value       any
	// Command is the result of [state.Machine.Interrupted].
	Command string
	// Stack is the stack of the goroutine that panicked.
	Stack []byte
}

// Error names the entry and the value of the panic.
func (p *ApplyPanic) Error() string {
	return fmt.Sprintf("%v: entry %d, term %d: %v", ErrApplyPanicked, p.Index, p.Term, p.Value)
}

// Unwrap returns ErrApplyPanicked.
func (p *ApplyPanic) Unwrap() error { return ErrApplyPanicked }

// Apply applies an entry, and turns a panic of the state machine into an *ApplyPanic. The machine may then be
// half changed, so the caller must not use it again and must stop the node [4.4].
func Apply(
	m Applier, index, term uint64, data []byte, to state.Changes, effects []command.Effect,
) (out []command.Effect, err error) {
	defer CatchPanic(m, index, term, &err)
	if out, err = m.Apply(index, data, to, effects); err != nil {
		return out, fmt.Errorf("applying entry %d: %w", index, err)
	}
	return out, nil
}

// CatchPanic turns a panic of m at an entry into an *ApplyPanic in *err. It must be deferred.
func CatchPanic(m Applier, index, term uint64, err *error) {
	value := recover()
	if value == nil {
		return
	}
	p := &ApplyPanic{Index: index, Term: term, Value: value, Stack: debug.Stack()}
	if machine, ok := m.(*state.Machine); ok {
		p.Command = machine.Interrupted()
	}
	*err = p
}

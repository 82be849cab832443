package frontend

import (
	"errors"
	"fmt"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/protocol/core"
)

func exception(code core.Code, format string, args ...any) *core.Exception {
	return &core.Exception{Code: code, Text: fmt.Sprintf(format, args...)}
}

// unsupported refuses a feature by name.
func unsupported(format string, args ...any) *core.Exception {
	return exception(core.CodeUnsupported, "OncemQ does not support "+format, args...)
}

// codes maps the conditions of refusals to the protocol's errors. Any other is an internal error. Read only.
var codes = map[string]core.Code{
	command.CondNotImplemented: core.CodeUnsupported,
	command.CondNotFound:       core.CodeNoQueue,
	command.CondDeleted:        core.CodeNoQueue,
	command.CondNotAllowed:     core.CodeNoQueue, // such as a topic where a queue is asked for
	command.CondUnauthorized:   core.CodeSecurity,
	command.CondInvalid:        core.CodeIllegalState,
	command.CondPrecondition:   core.CodeIllegalState,
	command.CondIllegalState:   core.CodeIllegalState,
	command.CondLocked:         core.CodeIllegalState,
	command.CondLimit:          core.CodeAddressFull,
	command.CondTooLarge:       core.CodeAddressFull,
	command.CondForced:         core.CodeTryLater,
	command.CondRolledBack:     core.CodeRolledBack,
	command.CondTxTimeout:      core.CodeRolledBack,
}

// exceptionOf translates a refusal. It returns nil for nil.
func exceptionOf(r *gateway.Refusal) *core.Exception {
	if r == nil {
		return nil
	}
	return &core.Exception{Code: codes[r.Condition], Text: r.Description}
}

// asException returns the exception in an error of package core.
func asException(err error) *core.Exception {
	if e := (*core.Exception)(nil); errors.As(err, &e) {
		return e
	}
	return exception(core.CodeInternal, "%v", err)
}

// refusalOf translates the adapter's own refusal of a message for the gateway.
func refusalOf(e *core.Exception) *gateway.Refusal {
	condition := command.CondInvalid
	switch e.Code {
	case core.CodeUnsupported:
		condition = command.CondNotImplemented
	case core.CodeAddressFull:
		condition = command.CondLimit
	case core.CodeSecurity:
		condition = command.CondUnauthorized
	case core.CodeNoQueue:
		condition = command.CondNotFound
	default:
	}
	return &gateway.Refusal{Condition: condition, Description: e.Text}
}

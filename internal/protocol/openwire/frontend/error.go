package frontend

import (
	"fmt"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/protocol/openwire"
)

// The conditions of the adapter's own refusals that have an exception of their own.
const (
	condDestination = "openwire:destination"
	condSelector    = "openwire:selector"
	condFormat      = "openwire:format"
)

func refusal(condition, format string, args ...any) *gateway.Refusal {
	return &gateway.Refusal{Condition: condition, Description: fmt.Sprintf(format, args...)}
}

func unsupported(format string, args ...any) *gateway.Refusal {
	return refusal(command.CondNotImplemented, "OncemQ does not support "+format, args...)
}

func tooMany(limit int, what string) *gateway.Refusal {
	return refusal(command.CondLimit, "a connection may have %d %s", limit, what)
}

func exceptionOf(no *gateway.Refusal) *openwire.Exception {
	e := &openwire.Exception{Class: openwire.ClassJMS, Text: no.Description}
	switch no.Condition {
	case command.CondUnauthorized:
		e.Class = openwire.ClassSecurity
	case command.CondNotFound, command.CondDeleted, condDestination:
		e.Class = openwire.ClassInvalidDestination
	case command.CondLimit, command.CondTooLarge:
		e.Class = openwire.ClassResourceAllocation
	case command.CondIllegalState, command.CondUnknownTx:
		e.Class = openwire.ClassIllegalState
	case command.CondRolledBack:
		e.Class = openwire.ClassTransactionRolledBack
	case condSelector:
		e.Class = openwire.ClassInvalidSelector
	case condFormat:
		e.Class = openwire.ClassMessageFormat
	}
	return e
}

// rolledBack explains a rollback to the application.
func rolledBack(cause gateway.Cause) *gateway.Refusal {
	no := refusal(command.CondRolledBack, "the transaction was rolled back")
	if cause.Reason != "" {
		no.Description += " (" + cause.Reason + ")"
	}
	if cause.Address != "" {
		no.Description += fmt.Sprintf(" at a message to %q", cause.Address)
	}
	if cause.Refusal != nil {
		no.Description += ": " + cause.Refusal.Description
	}
	return no
}

package gateway

import "github.com/oncemq/oncemq/internal/broker/command"

// Refusal explains why a request failed. The gateway's refusals and the state's have the same form. A protocol maps the
// condition to its own codes, and shows the description to the user.
type Refusal = command.Refusal

// The conditions of the gateway's refusals. They use AMQP's spelling, because the state stores conditions in that form.
const (
	CondInternal       = "amqp:internal-error"
	CondNotFound       = "amqp:not-found"
	CondUnauthorized   = "amqp:unauthorized-access"
	CondLimit          = "amqp:resource-limit-exceeded"
	CondNotAllowed     = "amqp:not-allowed"
	CondInvalid        = "amqp:invalid-field"
	CondNotImplemented = "amqp:not-implemented"
	CondDeleted        = "amqp:resource-deleted"
	CondIllegalState   = "amqp:illegal-state"
	CondForced         = "amqp:connection:forced"
	CondTooLarge       = "amqp:link:message-size-exceeded"
	CondUnknownTx      = "amqp:transaction:unknown-id"
	CondRolledBack     = "amqp:transaction:rollback"
	CondTxTimeout      = "amqp:transaction:timeout"
)

func refuse(condition, description string) *Refusal {
	return &Refusal{Condition: condition, Description: description}
}

// refusalOr returns the effect's refusal, or a new one if it has none.
func refusalOr(e *command.Effect, condition, description string) *Refusal {
	if e.Refusal != nil {
		return e.Refusal
	}
	return refuse(condition, description)
}

func notImplemented(what string) *Refusal {
	return refuse(CondNotImplemented, what+" is not supported yet")
}

// UnknownTx is the refusal for a request that names no open transaction.
func UnknownTx() *Refusal { return refuse(CondUnknownTx, "there is no such transaction: declare one") }

func noRoom() *Refusal {
	return refuse(CondLimit, "the cluster is out of disk space or memory: nothing is stored until messages are "+
		"consumed, purged or deleted, or capacity is added")
}

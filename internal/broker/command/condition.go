package command

// The conditions of a Refusal. They are spelled as in AMQP 1.0 (2.8.15 to 2.8.18 and 4.5.8), and every other protocol
// maps them to its own codes. The state stores conditions, so the strings must never change.
const (
	CondInternal       = "amqp:internal-error"
	CondNotImplemented = "amqp:not-implemented"
	CondNotFound       = "amqp:not-found"
	CondUnauthorized   = "amqp:unauthorized-access"
	CondNotAllowed     = "amqp:not-allowed"
	CondPrecondition   = "amqp:precondition-failed"
	CondInvalid        = "amqp:invalid-field"
	CondIllegalState   = "amqp:illegal-state"
	CondLimit          = "amqp:resource-limit-exceeded"
	CondDeleted        = "amqp:resource-deleted"
	CondLocked         = "amqp:resource-locked"
	CondForced         = "amqp:connection:forced"
	CondDetached       = "amqp:link:detach-forced"
	CondStolen         = "amqp:link:stolen"
	CondTooLarge       = "amqp:link:message-size-exceeded"
	CondUnknownTx      = "amqp:transaction:unknown-id"
	CondRolledBack     = "amqp:transaction:rollback"
	CondTxTimeout      = "amqp:transaction:timeout"
)

package amqp

import "github.com/oncemq/oncemq/internal/message"

// General error conditions (2.8.15).
const (
	// ErrCondInternalError means that the broker failed unexpectedly. Check the node's log, and report it as a bug.
	ErrCondInternalError message.Symbol = "amqp:internal-error"
	// ErrCondNotFound means that the queue, topic or subscription does not exist and was not auto-created. Check the
	// name, or create it.
	ErrCondNotFound message.Symbol = "amqp:not-found"
	// ErrCondUnauthorizedAccess means that the user lacks a permission. Check it with "oncemq grant test".
	ErrCondUnauthorizedAccess message.Symbol = "amqp:unauthorized-access"
	// ErrCondDecodeError means that a frame or message is not valid AMQP. Fix the sender.
	ErrCondDecodeError = message.CondDecodeError
	// ErrCondResourceLimitExceeded means that a limit was reached: a full queue, low disk or memory, or a per-user or
	// per-connection limit. The description says which. Free some capacity and retry.
	ErrCondResourceLimitExceeded message.Symbol = "amqp:resource-limit-exceeded"
	// ErrCondNotAllowed means that the operation is not valid for this address or link, or in this state. Fix the
	// application.
	ErrCondNotAllowed message.Symbol = "amqp:not-allowed"
	// ErrCondInvalidField means that a value such as an address or selector is invalid. Correct the value that the
	// description names.
	ErrCondInvalidField message.Symbol = "amqp:invalid-field"
	// ErrCondNotImplemented means that the broker does not support the requested feature. The description names it.
	ErrCondNotImplemented message.Symbol = "amqp:not-implemented"
	// ErrCondResourceLocked means that a subscription or temporary queue is in use by another consumer or connection.
	// Close that one first.
	ErrCondResourceLocked message.Symbol = "amqp:resource-locked"
	// ErrCondPreconditionFailed means that the request conflicts with the current state, such as a duplicate ID at an
	// address that rejects duplicates. Repeating it unchanged fails again.
	ErrCondPreconditionFailed message.Symbol = "amqp:precondition-failed"
	// ErrCondResourceDeleted means that the link's queue was deleted. Attach a new link.
	ErrCondResourceDeleted message.Symbol = "amqp:resource-deleted"
	// ErrCondIllegalState means that the client sent a frame that is not allowed in the current state. Report it to the
	// client's maintainers.
	ErrCondIllegalState      message.Symbol = "amqp:illegal-state"
	ErrCondFrameSizeTooSmall message.Symbol = "amqp:frame-size-too-small"
)

// Error conditions of a connection (2.8.16).
const (
	// ErrCondConnectionForced means that the node closed the connection, for example because it is stopping, has lost
	// its quorum, or an operator asked for it. Reconnect, to another node if possible.
	ErrCondConnectionForced message.Symbol = "amqp:connection:forced"
	// ErrCondFramingError means that the client sent a malformed or oversized frame. Check that it speaks AMQP 1.0 and
	// uses the right port.
	ErrCondFramingError message.Symbol = "amqp:connection:framing-error"
	// ErrCondConnectionRedirect means that the node asks the client to move to another node. Reconnect to the address
	// in the error's info.
	ErrCondConnectionRedirect message.Symbol = "amqp:connection:redirect"
)

// Error conditions of a session (2.8.17).
const (
	// ErrCondWindowViolation means that the client sent more transfers than the session window allows. Report it to the
	// client's maintainers.
	ErrCondWindowViolation message.Symbol = "amqp:session:window-violation"
	ErrCondErrantLink      message.Symbol = "amqp:session:errant-link"
	// ErrCondHandleInUse means that the client attached a link with a handle that is in use. Report it to the client's
	// maintainers.
	ErrCondHandleInUse message.Symbol = "amqp:session:handle-in-use"
	// ErrCondUnattachedHandle means that the client used a handle that has no link. Report it to the client's
	// maintainers.
	ErrCondUnattachedHandle message.Symbol = "amqp:session:unattached-handle"
)

// Error conditions of a link (2.8.18).
const (
	// ErrCondDetachForced means that the broker detached the link, for example because a delivery exceeded the
	// settle-timeout. Its deliveries return to the queue. Attach again.
	ErrCondDetachForced message.Symbol = "amqp:link:detach-forced"
	// ErrCondTransferLimitExceeded means that the client sent a message without link credit. Report it to the client's
	// maintainers.
	ErrCondTransferLimitExceeded message.Symbol = "amqp:link:transfer-limit-exceeded"
	// ErrCondMessageSizeExceeded means that the message exceeds the limit of the broker, address or user. Send a
	// smaller one, or raise the limit.
	ErrCondMessageSizeExceeded message.Symbol = "amqp:link:message-size-exceeded"
	ErrCondLinkRedirect        message.Symbol = "amqp:link:redirect"
	// ErrCondStolen means that another link with the same name, or for the same unshared subscription, took over. Use
	// distinct link names and client IDs, or a shared subscription.
	ErrCondStolen message.Symbol = "amqp:link:stolen"
)

// Error conditions of transactions (4.5.8). The last one is OncemQ's own.
const (
	// ErrCondTransactionUnknownID means that the transaction was never declared or has already ended. Declare a new
	// one.
	ErrCondTransactionUnknownID message.Symbol = "amqp:transaction:unknown-id"
	// ErrCondTransactionRollback means that the transaction was rolled back. The error's info has the rollback reason.
	ErrCondTransactionRollback message.Symbol = "amqp:transaction:rollback"
	// ErrCondTransactionTimeout means that the transaction was rolled back because it timed out. Repeat it.
	ErrCondTransactionTimeout message.Symbol = "amqp:transaction:timeout"
	// ErrCondTransactionDecided means that a client tried to resume a transaction that is already decided. The error's
	// info has the outcome.
	ErrCondTransactionDecided message.Symbol = "oncemq:transaction:decided"
)

// Conditions that OncemQ defines.
const (
	// ErrCondDeliveryLost means that the client settled a delivery that it no longer held. The message went to another
	// consumer or will be redelivered.
	ErrCondDeliveryLost message.Symbol = "oncemq:delivery:lost"
	// ErrCondRolledBack means that the transaction was rolled back. Qpid JMS gets this condition because it reads
	// amqp:transaction:rollback as "in doubt".
	ErrCondRolledBack message.Symbol = "oncemq:transaction:rolled-back"
	// ErrCondOutcomesUnknown means that a client is ending a session with unresolved outcomes and asks the broker to
	// keep them. Only clients send it.
	ErrCondOutcomesUnknown message.Symbol = "oncemq:outcomes-unknown"
)

// Transaction capabilities of a coordinator (4.5.7).
const (
	CapLocalTransactions       message.Symbol = "amqp:local-transactions"
	CapDistributedTransactions message.Symbol = "amqp:distributed-transactions"
	CapPromotableTransactions  message.Symbol = "amqp:promotable-transactions"
	CapMultiTxnsPerSession     message.Symbol = "amqp:multi-txns-per-ssn"
	CapMultiSessionsPerTxn     message.Symbol = "amqp:multi-ssns-per-txn"
)

// Capabilities that clients ask for in Open or Attach.
const (
	CapAnonymousRelay  message.Symbol = "ANONYMOUS-RELAY"
	CapDelayedDelivery message.Symbol = "DELAYED_DELIVERY"
	CapSharedSubs      message.Symbol = "SHARED-SUBS"
	CapSoleConnection  message.Symbol = "sole-connection-for-container"
	CapQueue           message.Symbol = "queue"
	CapTopic           message.Symbol = "topic"
	CapTemporaryQueue  message.Symbol = "temporary-queue"
	CapTemporaryTopic  message.Symbol = "temporary-topic"
	CapShared          message.Symbol = "shared"
	CapGlobal          message.Symbol = "global"
)

// OncemQ's capabilities for resumable sessions (in Begin), numbered transactions (of the coordinator) and
// numbered sends (in Attach).
const (
	CapOncemqSession  message.Symbol = "oncemq:session-1"
	CapOncemqTx       message.Symbol = "oncemq:tx-1"
	CapOncemqNumbered message.Symbol = "oncemq:numbered-1"
	// CapOncemqClient, in Open, marks a client that can resume and that wants heartbeats while a reply is due.
	CapOncemqClient message.Symbol = "oncemq:client-1"
)

// Keys of Begin.Properties in resumable sessions.
const (
	PropSession    message.Symbol = "oncemq:session"
	PropNonce      message.Symbol = "oncemq:nonce"
	PropResumed    message.Symbol = "oncemq:resumed"
	PropLastNumber message.Symbol = "oncemq:last-number"
	// PropRollback asks for open transactions to be rolled back on failover. PropAttempt goes in
	// Open.Properties, with PropNonce.
	PropRollback message.Symbol = "oncemq:rollback"
	PropAttempt  message.Symbol = "oncemq:attempt"
	// PropClosedLinks lists, in the Begin that resumes a session, the receivers that were closed without a connection.
	PropClosedLinks message.Symbol = "oncemq:closed-links"
)

// Keys of the message annotations on declare and discharge.
const (
	AnnotationNumber     message.Symbol = "x-opt-oncemq-number"
	AnnotationKnown      message.Symbol = "x-opt-oncemq-known"
	AnnotationUnknown    message.Symbol = "x-opt-oncemq-unknown"
	AnnotationOperations message.Symbol = "x-opt-oncemq-operations"
)

// Keys of Open.Properties and of Error.Info.
const (
	PropProduct                     message.Symbol = "product"
	PropVersion                     message.Symbol = "version"
	PropPlatform                    message.Symbol = "platform"
	PropQueuePrefix                 message.Symbol = "queue-prefix"
	PropTopicPrefix                 message.Symbol = "topic-prefix"
	PropConnectionEstablishmentFail message.Symbol = "amqp:connection-establishment-failed"
	PropSoleDetection               message.Symbol = "sole-connection-detection-policy"
	PropSoleEnforcement             message.Symbol = "sole-connection-enforcement-policy"
	PropFailoverServerList          message.Symbol = "failover-server-list"
	InfoInvalidField                message.Symbol = "invalid-field"
	InfoContainerID                 message.Symbol = "container-id"
	InfoNetworkHost                 message.Symbol = "network-host"
	InfoPort                        message.Symbol = "port"
	InfoHostname                    message.Symbol = "hostname"
	InfoScheme                      message.Symbol = "scheme"
	InfoPath                        message.Symbol = "path"
	InfoOutcome                     message.Symbol = "outcome"
	InfoReason                      message.Symbol = "reason"
	InfoAddress                     message.Symbol = "address"
	InfoCause                       message.Symbol = "cause"
	InfoDeliveryTag                 message.Symbol = "delivery-tag"
)

// The descriptors of filters. Clients use both the numeric and the symbolic form.
const (
	FilterSelectorCode uint64         = 0x0000468C00000004
	FilterNoLocalCode  uint64         = 0x0000468C00000003
	FilterSelector     message.Symbol = "apache.org:selector-filter:string"
	FilterNoLocal      message.Symbol = "apache.org:no-local-filter:list"
	FilterKeyJMS       message.Symbol = "jms-selector"
)

package amqp

// Error conditions for everything (2.8.15).
const (
	// ErrCondInternalError means that the broker failed unexpectedly. Check the node's log, and report it as a bug.
	ErrCondInternalError Symbol = "amqp:internal-error"
	// ErrCondNotFound means that the queue, topic or subscription does not exist and was not auto-created. Check the
	// name, or create it.
	ErrCondNotFound Symbol = "amqp:not-found"
	// ErrCondUnauthorizedAccess means that the user lacks a permission. Check it with "oncemq grant test".
	ErrCondUnauthorizedAccess Symbol = "amqp:unauthorized-access"
	// ErrCondDecodeError means that a frame or message is not valid AMQP. Fix the sender.
	ErrCondDecodeError Symbol = "amqp:decode-error"
	// ErrCondResourceLimitExceeded means that a limit was reached: a full queue, low disk or memory, or a per-user or
	// per-connection limit. The description says which. Free some capacity and retry.
	ErrCondResourceLimitExceeded Symbol = "amqp:resource-limit-exceeded"
	// ErrCondNotAllowed means that the operation is not valid for this address or link, or in this state. Fix the
	// application.
	ErrCondNotAllowed Symbol = "amqp:not-allowed"
	// ErrCondInvalidField means that a value such as an address or selector is invalid. Correct the value that the
	// description names.
	ErrCondInvalidField Symbol = "amqp:invalid-field"
	// ErrCondNotImplemented means that the broker does not support the requested feature. The description names it.
	ErrCondNotImplemented Symbol = "amqp:not-implemented"
	// ErrCondResourceLocked means that a subscription or temporary queue is in use by another consumer or connection.
	// Close that one first.
	ErrCondResourceLocked Symbol = "amqp:resource-locked"
	// ErrCondPreconditionFailed means that the request conflicts with the current state, such as a duplicate ID at an
	// address that rejects duplicates. Repeating it unchanged fails again.
	ErrCondPreconditionFailed Symbol = "amqp:precondition-failed"
	// ErrCondResourceDeleted means that the link's queue was deleted. Attach a new link.
	ErrCondResourceDeleted Symbol = "amqp:resource-deleted"
	// ErrCondIllegalState means that the client sent a frame that is not allowed in the current state. Report it to the
	// client's maintainers.
	ErrCondIllegalState      Symbol = "amqp:illegal-state"
	ErrCondFrameSizeTooSmall Symbol = "amqp:frame-size-too-small"
)

// Error conditions of a connection (2.8.16).
const (
	// ErrCondConnectionForced means that the node closed the connection, for example because it is stopping, has lost
	// its quorum, or an operator asked for it. Reconnect, to another node if possible.
	ErrCondConnectionForced Symbol = "amqp:connection:forced"
	// ErrCondFramingError means that the client sent a malformed or oversized frame. Check that it speaks AMQP 1.0 and
	// uses the right port.
	ErrCondFramingError Symbol = "amqp:connection:framing-error"
	// ErrCondConnectionRedirect means that the node asks the client to move to another node. Reconnect to the address
	// in the error's info.
	ErrCondConnectionRedirect Symbol = "amqp:connection:redirect"
)

// Error conditions of a session (2.8.17).
const (
	// ErrCondWindowViolation means that the client sent more transfers than the session window allows. Report it to the
	// client's maintainers.
	ErrCondWindowViolation Symbol = "amqp:session:window-violation"
	ErrCondErrantLink      Symbol = "amqp:session:errant-link"
	// ErrCondHandleInUse means that the client attached a link with a handle that is in use. Report it to the client's
	// maintainers.
	ErrCondHandleInUse Symbol = "amqp:session:handle-in-use"
	// ErrCondUnattachedHandle means that the client used a handle that has no link. Report it to the client's
	// maintainers.
	ErrCondUnattachedHandle Symbol = "amqp:session:unattached-handle"
)

// Error conditions of a link (2.8.18).
const (
	// ErrCondDetachForced means that the broker detached the link, for example because a delivery exceeded the
	// settle-timeout. Its deliveries return to the queue. Attach again.
	ErrCondDetachForced Symbol = "amqp:link:detach-forced"
	// ErrCondTransferLimitExceeded means that the client sent a message without link credit. Report it to the client's
	// maintainers.
	ErrCondTransferLimitExceeded Symbol = "amqp:link:transfer-limit-exceeded"
	// ErrCondMessageSizeExceeded means that the message exceeds the limit of the broker, address or user. Send a
	// smaller one, or raise the limit.
	ErrCondMessageSizeExceeded Symbol = "amqp:link:message-size-exceeded"
	ErrCondLinkRedirect        Symbol = "amqp:link:redirect"
	// ErrCondStolen means that another link with the same name, or for the same unshared subscription, took over. Use
	// distinct link names and client IDs, or a shared subscription.
	ErrCondStolen Symbol = "amqp:link:stolen"
)

// Error conditions of transactions (4.5.8); the last is ours: the transaction of that number is already decided.
const (
	// ErrCondTransactionUnknownID means that the transaction was never declared or has already ended. Declare a new
	// one.
	ErrCondTransactionUnknownID Symbol = "amqp:transaction:unknown-id"
	// ErrCondTransactionRollback means that the transaction was rolled back. The error's info has the rollback reason.
	ErrCondTransactionRollback Symbol = "amqp:transaction:rollback"
	// ErrCondTransactionTimeout means that the transaction was rolled back because it timed out. Repeat it.
	ErrCondTransactionTimeout Symbol = "amqp:transaction:timeout"
	// ErrCondTransactionDecided means that a client tried to resume a transaction that is already decided. The error's
	// info has the outcome.
	ErrCondTransactionDecided Symbol = "oncemq:transaction:decided"
)

// Conditions that OncemQ defines.
const (
	// ErrCondDeliveryLost means that the client settled a delivery that it no longer held. The message went to another
	// consumer or will be redelivered.
	ErrCondDeliveryLost Symbol = "oncemq:delivery:lost"
	// ErrCondRolledBack means that the transaction was rolled back. Qpid JMS gets this condition because it reads
	// amqp:transaction:rollback as "in doubt".
	ErrCondRolledBack Symbol = "oncemq:transaction:rolled-back"
	// ErrCondOutcomesUnknown means that a client is ending a session with unresolved outcomes and asks the broker to
	// keep them. Only clients send it.
	ErrCondOutcomesUnknown Symbol = "oncemq:outcomes-unknown"
)

// Transaction capabilities of a coordinator (4.5.7).
const (
	CapLocalTransactions       Symbol = "amqp:local-transactions"
	CapDistributedTransactions Symbol = "amqp:distributed-transactions"
	CapPromotableTransactions  Symbol = "amqp:promotable-transactions"
	CapMultiTxnsPerSession     Symbol = "amqp:multi-txns-per-ssn"
	CapMultiSessionsPerTxn     Symbol = "amqp:multi-ssns-per-txn"
)

// Capabilities that clients ask for in Open or Attach.
const (
	CapAnonymousRelay  Symbol = "ANONYMOUS-RELAY"
	CapDelayedDelivery Symbol = "DELAYED_DELIVERY"
	CapSharedSubs      Symbol = "SHARED-SUBS"
	CapSoleConnection  Symbol = "sole-connection-for-container"
	CapQueue           Symbol = "queue"
	CapTopic           Symbol = "topic"
	CapTemporaryQueue  Symbol = "temporary-queue"
	CapTemporaryTopic  Symbol = "temporary-topic"
	CapShared          Symbol = "shared"
	CapGlobal          Symbol = "global"
)

// Our own capabilities: resumable sessions (Begin), named transactions (coordinator), numbered sends (Attach).
const (
	CapOncemqSession  Symbol = "oncemq:session-1"
	CapOncemqTx       Symbol = "oncemq:tx-1"
	CapOncemqNumbered Symbol = "oncemq:numbered-1"
	// CapOncemqClient is asked for in Open: a client that can resume and is told that we live while an answer is due.
	CapOncemqClient Symbol = "oncemq:client-1"
)

// Keys of Begin.Properties in resumable sessions.
const (
	PropSession    Symbol = "oncemq:session"
	PropNonce      Symbol = "oncemq:nonce"
	PropResumed    Symbol = "oncemq:resumed"
	PropLastNumber Symbol = "oncemq:last-number"
	// PropRollback asks for OnFailover Rollback. PropAttempt stands in Open.Properties, beside PropNonce.
	PropRollback Symbol = "oncemq:rollback"
	PropAttempt  Symbol = "oncemq:attempt"
)

// Keys of the message annotations on declare and discharge.
const (
	AnnotationNumber     Symbol = "x-opt-oncemq-number"
	AnnotationKnown      Symbol = "x-opt-oncemq-known"
	AnnotationUnknown    Symbol = "x-opt-oncemq-unknown"
	AnnotationOperations Symbol = "x-opt-oncemq-operations"
)

// Keys of Open.Properties and of error infos.
const (
	PropProduct                     Symbol = "product"
	PropVersion                     Symbol = "version"
	PropPlatform                    Symbol = "platform"
	PropQueuePrefix                 Symbol = "queue-prefix"
	PropTopicPrefix                 Symbol = "topic-prefix"
	PropConnectionEstablishmentFail Symbol = "amqp:connection-establishment-failed"
	PropSoleDetection               Symbol = "sole-connection-detection-policy"
	PropSoleEnforcement             Symbol = "sole-connection-enforcement-policy"
	PropFailoverServerList          Symbol = "failover-server-list"
	InfoInvalidField                Symbol = "invalid-field"
	InfoContainerID                 Symbol = "container-id"
	InfoNetworkHost                 Symbol = "network-host"
	InfoPort                        Symbol = "port"
	InfoHostname                    Symbol = "hostname"
	InfoScheme                      Symbol = "scheme"
	InfoPath                        Symbol = "path"
	InfoOutcome                     Symbol = "outcome"
	InfoReason                      Symbol = "reason"
	InfoAddress                     Symbol = "address"
	InfoCause                       Symbol = "cause"
	InfoDeliveryTag                 Symbol = "delivery-tag"
)

// Filters: the numeric and the symbolic descriptors that clients use for the same thing.
const (
	FilterSelectorCode uint64 = 0x0000468C00000004
	FilterNoLocalCode  uint64 = 0x0000468C00000003
	FilterSelector     Symbol = "apache.org:selector-filter:string"
	FilterNoLocal      Symbol = "apache.org:no-local-filter:list"
	FilterKeyJMS       Symbol = "jms-selector"
)

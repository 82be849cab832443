package amqp

import "github.com/oncemq/oncemq/internal/message"

// knownSymbols lets the decoder return the most common symbols without allocating. It must not be modified.
var knownSymbols = message.NewSymbolSet(
	OutcomeAccepted, OutcomeRejected, OutcomeReleased, OutcomeModified,
	ExpiryLinkDetach, ExpirySessionEnd, ExpiryConnectionClose, ExpiryNever, DistributionMove, DistributionCopy,
	CapLocalTransactions, CapMultiTxnsPerSession, CapMultiSessionsPerTxn,
	CapAnonymousRelay, CapDelayedDelivery, CapSharedSubs, CapSoleConnection,
	CapQueue, CapTopic, CapTemporaryQueue, CapTemporaryTopic, CapShared, CapGlobal,
	CapOncemqSession, CapOncemqTx, CapOncemqNumbered,
	PropSession, PropNonce, PropResumed, PropLastNumber, PropProduct, PropVersion, PropPlatform,
	AnnotationNumber, AnnotationKnown, AnnotationUnknown, AnnotationOperations,
	ErrCondTransactionRollback, ErrCondTransactionUnknownID, ErrCondTransactionTimeout, ErrCondTransactionDecided,
	InfoOutcome, InfoReason, "x-opt-jms-msg-type", "x-opt-jms-dest", "x-opt-jms-reply-to", "x-opt-delivery-time",
	"ANONYMOUS", "PLAIN", "EXTERNAL", "SCRAM-SHA-256", "SCRAM-SHA-512",
)

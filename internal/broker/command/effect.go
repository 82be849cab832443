package command

// EffectKind is the type of an Effect. Effects are not stored, so the values may change.
type EffectKind uint8

// The kinds of effects. Each is addressed to the connection Local on the node Node. A Local of 0 addresses the
// node itself. An answer to a refused command has Refusal set.
const (
	// EffectConnOpened answers ConnOpen. Detail is *ConnOpened.
	EffectConnOpened EffectKind = 1 + iota
	// EffectConnEnded reports that the state has closed the connection, for example after a takeover or a
	// NodeDown. The gateway node closes the socket with the error in Refusal, and sends no ConnEnd.
	EffectConnEnded
	// EffectProbe reports that another client wants the container ID of this sole connection. The gateway node
	// probes the socket, and closes the connection if it is dead [1.5]. If Tx is set, it is a FenceAsk instead.
	EffectProbe
	// EffectPermit reports that the connection's user has more permissions, or different limits. Detail is
	// *Permit.
	EffectPermit
	// EffectSessionOpened answers SessionOpen. Detail is *SessionOpened.
	EffectSessionOpened
	// EffectLinkOpened answers LinkOpen. Detail is *LinkOpened.
	EffectLinkOpened
	// EffectSenderOpened answers SenderOpen. Detail is *SenderOpened, or with a Refusal, *AddressMissing or
	// nil.
	EffectSenderOpened
	// EffectLinkEnded reports that the state has closed Link, for example because its queue was deleted or its
	// settle-timeout expired. Refusal gives the reason.
	EffectLinkEnded
	// EffectDeliver delivers the message Ref to Link. It sets Count, FirstAcquirer, Incarnation, Size, Overlay, TTL
	// and possibly Payload. Request is the delivery's number if the link is the source of a bridge.
	EffectDeliver
	// EffectWithdrawn answers Withdraw.
	EffectWithdrawn
	// EffectSent answers a Send on Link, with its Request and Number. If a relayed message went to an address
	// that holds back its senders, Detail is a *SenderOpened with Incarnation and Window.
	EffectSent
	// EffectSettled answers Settle. Refs lists the deliveries that the link no longer held. For a Settle
	// without deliveries, Pending is true if waiting messages may still be dispatched against the link's
	// credit.
	EffectSettled
	// EffectDecided answers Commit and Rollback, with Tx, Outcome and Reason. Detail is *CommitRefusal if a
	// send was refused.
	EffectDecided
	// EffectOutcome answers Outcome, with Tx, Outcome, Reason, and the time of the decision in Wall. If the
	// transaction was prepared, Detail is its XID as a string.
	EffectOutcome
	// EffectBranch answers Branch, with the same fields as EffectOutcome. For BranchList, Detail is []string or
	// nil. If Pending is true, the entry had too much other work and nothing was done, so the caller must ask
	// again.
	EffectBranch
	// EffectTokenOpened answers TokenOpen. The token is Tx.Session().
	EffectTokenOpened
	// EffectQueue answers the commands on queues, as each command describes. For one without a connection, it
	// goes to the node itself.
	EffectQueue
	// EffectUser answers the commands on users. It goes to the node itself.
	EffectUser
	// EffectPolicy answers the commands on policies. It goes to the node itself. Existed is true if the pattern
	// had a policy.
	EffectPolicy
	// EffectMember answers TokenPut, MemberAdd and MemberRemove. It goes to the node itself. For MemberAdd,
	// Detail is the new NodeID, and Existed is true if the ID had been assigned earlier.
	EffectMember
	// EffectCluster answers Finalize and SetTime. It goes to the node itself. Existed is true if there was
	// nothing to do. For SetTime, Wall is the previous wall-clock time.
	EffectCluster
	// EffectTimeSet tells every node about a SetTime. Wall is the new time, Reason names the requester, and
	// Detail is TimeSet.
	EffectTimeSet
	// EffectNodeUp tells a node its new Epoch. Detail is the nonce of its NodeUp, as [16]byte.
	EffectNodeUp
	// EffectNodeDown tells a node that its Epoch has ended.
	EffectNodeDown
	// EffectExpected tells a node that the next record of its Epoch must have the number Number. The record
	// that it sent had a higher one, and was ignored [1.1]. If Pending is set, the record Number did arrive, but the
	// entry had no memory left for all of its commands. The node must send it again.
	EffectExpected
	// EffectApplied tells a node that its records up to Number were applied. There is at most one per entry and
	// node.
	EffectApplied
	// EffectAddressDeleted tells the connections that may send to the address Incarnation that it was deleted on
	// request. Reason is the error text for the senders attached to it.
	EffectAddressDeleted
	// EffectPolicies tells a connection that a change of a policy or a route may concern its senders. Detail is
	// *Policies.
	EffectPolicies
	// EffectDigestDiffers tells a node that its digest differs from the others' [7.2]. Detail is DigestDiffers.
	EffectDigestDiffers
	// EffectSendRate reports that the connection's user has sent through several nodes, and is ahead of its send
	// rate. Detail is AheadNanos.
	EffectSendRate
	// EffectCatalog answers a CatalogCommand, with Existed and Detail as the command describes.
	EffectCatalog
	// EffectCloseRequested tells the gateway node to close the connection for Reason, and to send ConnEnd.
	EffectCloseRequested
	// EffectTemporaries follows a TemporaryWatch. Detail is the []TemporaryChange of one entry.
	EffectTemporaries
	// EffectSettleTimeout reports that Link, which had no settle-timeout, now has one.
	EffectSettleTimeout
	// EffectCheckPanicked is for the log of every node, so Node is 0. A bug has refused a command. Reason describes the
	// panic, Payload is its stack, and Detail is CheckPanicked.
	EffectCheckPanicked
	// EffectSubscriptionExpired is for the log of every node too. Detail is *ExpiredSubscription.
	EffectSubscriptionExpired
	// EffectSchedule is for the log of every node too. Detail is *ScheduleNews.
	EffectSchedule
)

// Refusal is the reason why an operation was refused. It is shared, and must not be modified.
type Refusal struct {
	Condition   string // an AMQP error condition, such as amqp:not-found
	Description string // what happened, to which object, and what to do next
	// Full is the address of a send that is refused because it, or an address that it leads to, is at its own limit.
	// It is not stored.
	Full string
}

// Effect is one result of an applied entry, for one connection or for a node itself. All kinds share one flat
// struct, so that a slice of effects needs no allocation per element. Each EffectKind documents the fields that
// it sets. The receiver may keep byte slices and Detail, but must not modify them.
type Effect struct {
	Kind          EffectKind
	FirstAcquirer bool
	Existed       bool
	Pending       bool
	MadePermanent bool // the command has removed the Disposal of a queue or subscription
	Serial        bool // the delivery belongs to a serial group
	Unordered     bool // the delivery belongs to no group, and its queue is not exclusive
	MayWait       bool // the delivery's worker should let it wait in the broker, and not hold it through a pause
	Source        SourceStatus
	Outcome       TxOutcome
	Link          uint32
	Count         uint32 // the AMQP delivery-count, which counts failed attempts
	Size          uint32 // size of the stored message in bytes
	Node          NodeID
	Epoch         Epoch
	Local         uint64
	Request       uint64
	Number        uint64 // a place in a numbered sequence: of sends, of a bridge's messages, or of a node's records
	TTL           uint64 // the time in ms until the message expires, or 0 for never
	Wall          int64
	Incarnation   Incarnation
	Ref           DeliveryRef
	Refs          []DeliveryRef
	Tx            TxID
	Reason        string
	Refusal       *Refusal
	// Payload is the message if it was sent in the same entry. Otherwise it is nil, and the gateway node reads
	// the message from the store under its MessageKey.
	Payload []byte
	// Overlay is an encoded AMQP map of message annotations that override the stored ones, or nil. It holds the
	// annotations of a modified outcome, and a dead letter's death annotations.
	Overlay []byte
	Detail  any
}

// DetailOf returns e.Detail, or the zero value if that is no T, as in a refusal.
func DetailOf[T any](e Effect) T {
	detail, _ := e.Detail.(T)
	return detail
}

// Removed is the detail of EffectQueue for a command that removes things. It counts them.
type Removed uint64

// AheadNanos is the detail of EffectSendRate: the time by which the user is ahead.
type AheadNanos int64

// TimeSet is the detail of EffectTimeSet.
type TimeSet struct {
	Times uint64 // the SetTime commands so far
}

// DigestDiffers is the detail of EffectDigestDiffers.
type DigestDiffers struct {
	Index uint64 // of the log entry after which the digests were compared
	// Agreeing counts the nodes that agree on another digest. If it is 0, it is unknown which digest is correct.
	Agreeing int
}

// CheckPanicked is the detail of EffectCheckPanicked.
type CheckPanicked struct {
	Index   uint64 // of the log entry
	Command Kind
}

// ConnOpened is the detail of EffectConnOpened.
type ConnOpened struct {
	Conn   ConnID
	Permit *Permit // nil for Anonymous
	// Known means that the state already knew the client; see Expect.
	Known bool
	// Earlier lists the sessions of an OpenWire client's earlier connections, oldest first.
	Earlier []EarlierSession
}

// SessionOpened is the detail of EffectSessionOpened.
type SessionOpened struct {
	Session SessionID
	Resumed bool
	// LastNumber is the session's highest decided transaction number. LastOutcome is that transaction's outcome,
	// TxExpired if the client has acknowledged it, or TxUnknown if there is none.
	LastNumber  uint64
	LastOutcome TxOutcome
}

// UnsettledState is the status of a delivery that a client names when it reattaches a link.
type UnsettledState uint8

// The states.
const (
	// StillHeld means that the link still holds the delivery, and the client can settle it as usual.
	StillHeld UnsettledState = 1 + iota
	// WasAccepted means that the client's acceptance was already applied.
	WasAccepted
	// WasReturned means that the client's release, modification or rejection was already applied.
	WasReturned
	// WasLost means that the grace period ended and the message went elsewhere. The Go client reports
	// ErrDeliveryLost.
	WasLost
)

// Resumed is the answer for one Unsettled.
type Resumed struct {
	Unsettled
	State UnsettledState
}

// LinkOpened is the detail of EffectLinkOpened.
type LinkOpened struct {
	Incarnation Incarnation
	Address     string // the name of its queue or topic
	// Resumed has the answer for each element of LinkOpen.Unsettled, in order. Any other deliveries that the
	// link holds follow as EffectDeliver.
	Resumed []Resumed
	Routing Routing
	// For a topic, Subscription is the actual subscription, and Filter is its encoded selector.
	Subscription Subscription
	Filter       []byte
	// SubscriptionID tells a topic's subscription from an earlier one with the same name. It is 0 for a queue.
	SubscriptionID uint64
	// Undeletable is the answer to a request to delete the subscription, if an operator has declared it.
	Undeletable *Refusal
	// SettleTimeout is the address's settle-timeout in ms, or 0 if it has none.
	SettleTimeout uint64
	// Exclusive means that a policy lets only one of its consumers at a time get messages.
	Exclusive bool
	// Disposal is that of the queue or durable subscription.
	Disposal Disposal
	// BridgeLast and Cluster answer LinkOpen.Bridge, as Number and Detail answer a BridgeClaim.
	BridgeLast uint64
	Cluster    [16]byte
	// Bound is nil unless the link reads a queue with the policy setting queue-of.
	Bound *Binding
}

// Binding describes the address to which a link's queue belongs.
type Binding struct {
	Address string
	Routing Routing
	// Subscribes is true if the link has asked for a durable subscription of the address, and got the queue instead.
	Subscribes bool
}

// SendOutcome is the outcome of one of the sends in SenderOpen.Held.
type SendOutcome struct {
	Number uint64
	// Stored is true if the send was accepted. Otherwise Refusal is its original outcome. If neither is set,
	// the state never saw the send, and the client must repeat it.
	Stored  bool
	Refusal *Refusal
}

// SenderOpened is the detail of EffectSenderOpened.
type SenderOpened struct {
	Incarnation Incarnation // zero for an anonymous link
	Address     string      // the name of its queue, empty for an anonymous link
	LastNumber  uint64
	LastStored  bool // the message with LastNumber was stored
	Held        []SendOutcome
	// Resent is true if messages were stored over earlier attachments of the link. A resend of one of them is
	// not stored again.
	Resent bool
	// Window is set if the address holds back its senders when it is full. AnyHold tells an anonymous link that
	// some addresses do.
	Window  HoldWindow
	AnyHold bool
	// AutoDelete is true if the address is deleted once it is empty and has no links.
	AutoDelete bool
}

// AddressMissing is the detail of a SenderOpen that was refused because its address is absent and Create was not set.
type AddressMissing struct {
	// Uncreatable is the refusal that Create would have caused, or nil if the address would have been created.
	Uncreatable *Refusal
}

// CommitRefusal explains why a commit was rolled back. Unlike the reason, it is not stored.
type CommitRefusal struct {
	// Send is the index of the refused send, or -1 if no single one is at fault.
	Send    int
	Refusal *Refusal
}

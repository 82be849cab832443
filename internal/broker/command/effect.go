package command

// EffectKind tells effects apart. Effects are not stored; values may change.
type EffectKind uint8

// The effects. All go to the connection Local of node Node, but for those that say
// otherwise.
const (
	// EffectConnOpened answers ConnOpen: Detail is *ConnOpened, or Refusal is set.
	EffectConnOpened EffectKind = 1 + iota
	// EffectConnEnded: the connection was ended by somebody else (take-over, NodeDown).
	// Refusal says why; the home closes the socket with it and sends no ConnEnd.
	EffectConnEnded
	// EffectProbe: another client wants this sole connection's container-id; the home
	// probes the socket and ends the connection if it is dead [1.5].
	EffectProbe
	// EffectPermit: the connection's user has further rights, or other limits; Detail is *Permit.
	EffectPermit
	// EffectSessionOpened answers SessionOpen: Detail is *SessionOpened.
	EffectSessionOpened
	// EffectLinkOpened answers LinkOpen: Detail is *LinkOpened.
	EffectLinkOpened
	// EffectSenderOpened answers SenderOpen: Detail is *SenderOpened. With a Refusal it is *AddressMissing or nil.
	EffectSenderOpened
	// EffectLinkEnded: the link Link ended by itself (queue deleted, settle-timeout); Refusal says why.
	EffectLinkEnded
	// EffectDeliver hands message Ref to Link: Count, FirstAcquirer, Incarnation,
	// Size, Overlay and, where at hand, Payload. Number is the time in ms until it expires, 0 for never.
	EffectDeliver
	// EffectWithdrawn answers Withdraw.
	EffectWithdrawn
	// EffectSent answers Send on Link, with Request and Number; Refusal where refused. If a relayed message went
	// to an address that holds its senders, Detail is a *SenderOpened with Incarnation and Window.
	EffectSent
	// EffectSettled answers Settle; Refs are the lost ones. Where it had none, Owed: more may come for the link's allowance from what waits already.
	EffectSettled
	// EffectDecided answers Commit and Rollback: Tx, Outcome, Reason. Detail is *CommitRefusal if a send was refused.
	EffectDecided
	// EffectOutcome answers Outcome: Tx, Outcome, Reason, Civil (decided at); Detail is the xid, a string, where it was prepared.
	EffectOutcome
	// EffectBranch answers Branch, like EffectOutcome; of a list Detail is []string, or nil. Owed: the entry had too much to do, and nothing was done: ask again.
	EffectBranch
	// EffectTokenOpened answers TokenOpen: the token is Tx.Session().
	EffectTokenOpened
	// EffectQueue answers queue commands: Number, Existed; Refusal where refused. For
	// commands with a zero Conn it goes to Local 0, the node itself.
	EffectQueue
	// EffectUser answers user commands, to the node itself (Local 0); Refusal where refused.
	EffectUser
	// EffectPolicy answers policy commands, to the node itself (Local 0): Existed where the pattern had a policy; Refusal where refused.
	EffectPolicy
	// EffectMember answers TokenPut, MemberAdd and MemberRemove, to the node itself (Local
	// 0): Number is the id that MemberAdd gave, Existed that it was given before; Refusal
	// where refused.
	EffectMember
	// EffectCluster answers Finalize and SetTime, to the node itself (Local 0): Existed
	// where there was nothing to do; Civil is civil time before a SetTime; Refusal where
	// refused.
	EffectCluster
	// EffectTimeSet tells every node (Local 0) of a SetTime: Civil is the new time, Number
	// how many there were, Reason who asked.
	EffectTimeSet
	// EffectNodeUp tells node Node that its epoch is Number (Local 0); Nonce in Detail
	// as [16]byte.
	EffectNodeUp
	// EffectNodeDown tells node Node that epoch Number has ended (Local 0).
	EffectNodeDown
	// EffectExpected tells node Node (Local 0) that epoch Epoch's next record must be
	// Number: what it sent had a higher one and changed nothing [1.1].
	EffectExpected
	// EffectApplied tells node Node (Local 0) that its records up to Number were
	// applied; state gives it once per entry and node.
	EffectApplied
	// EffectAddressDeleted tells every connection that an operator deleted the address Incarnation. Reason says so
	// in words, for the senders attached to it.
	EffectAddressDeleted
	// EffectPolicies tells every connection that a policy changed: Detail is *Policies.
	EffectPolicies
	// EffectDigestDiffers (Local 0, Node): this node's digest at the index Number differs
	// [7.2]. Count is how many others agree on another one; 0: no two nodes do, and
	// nobody can say who is right.
	EffectDigestDiffers
	// EffectSendRate: the connection's user has sent through several nodes, and is Number ns ahead of its send rate.
	EffectSendRate
	// EffectCatalog answers a CatalogCommand: Existed and Detail as the command describes; Refusal where refused.
	EffectCatalog
)

// Refusal is a "no" and its AMQP condition. Shared and never changed.
type Refusal struct {
	Condition   string // an AMQP error condition, such as amqp:not-found
	Description string // what happened, to what, what to do next
}

// Effect is one consequence of an applied entry, for one connection or for a node
// itself. It is one flat struct, so that a slice of them needs no allocation each;
// which fields are set stands at the kind. Byte slices and Detail are the
// receiver's to keep but never to change.
type Effect struct {
	Kind          EffectKind
	FirstAcquirer bool
	Existed       bool
	Owed          bool
	Outcome       TxOutcome
	Link          uint32
	Count         uint32 // AMQP delivery-count: failed attempts
	Size          uint32 // bytes of the message as stored
	Node          NodeID
	Epoch         Epoch
	Local         uint64
	Request       uint64
	Number        uint64
	Civil         int64
	Incarnation   Incarnation
	Ref           DeliveryRef
	Refs          []DeliveryRef
	Tx            TxID
	Reason        string
	Refusal       *Refusal
	// Payload is the message where it came in the same entry, else nil: the home reads
	// it from the store under MessageKey.
	Payload []byte
	// Overlay is an encoded AMQP map of message annotations to be merged over the
	// stored ones: modified's annotations, a dead letter's story; nil for none.
	Overlay []byte
	Detail  any
}

// ConnOpened is the detail of EffectConnOpened.
type ConnOpened struct {
	Conn   ConnID
	Permit *Permit // nil of Anonymous
	// Known means that the state knew the client before: see Expect.
	Known bool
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

// UnsettledState is what became of a delivery that a client re-attached with.
type UnsettledState uint8

// The states.
const (
	// StillHeld: it is still the link's, to be settled as ever.
	StillHeld UnsettledState = 1 + iota
	// WasAccepted: its acceptance was applied before.
	WasAccepted
	// WasReturned: another outcome of the client's (released, modified, rejected) was
	// applied before.
	WasReturned
	// WasLost: the grace period ended and the message went elsewhere (ErrDeliveryLost).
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
	// Resumed is the answer for each entry of the unsettled map, in its order; further
	// held deliveries come as EffectDeliver behind this effect.
	Resumed []Resumed
	Routing Routing
	// Of a topic's: the subscription as it is, and the selector's parsed form.
	Subscription Subscription
	Filter       []byte
	// SettleTimeout is the address's settle-timeout in ms, or 0 if it has none.
	SettleTimeout uint64
}

// SendOutcome is the outcome of one held number.
type SendOutcome struct {
	Number uint64
	// Stored: accepted. Otherwise Refusal is its first outcome; both zero means that
	// state never saw the number: the client sends it again.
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
	// Resent: messages were stored over earlier attachments of the link, and what repeats one of them isn't stored again.
	Resent bool
	// Window is set if the address holds its senders when it is full. AnyHold tells an anonymous link that some may.
	Window  HoldWindow
	AnyHold bool
	// AutoDelete: the address goes once it is empty and has no links.
	AutoDelete bool
}

// AddressMissing is the detail of a SenderOpen that was refused because its address is absent and Create was not set.
type AddressMissing struct {
	// Uncreatable is the refusal that Create would have met, nil if the address would have been created.
	Uncreatable *Refusal
}

// CommitRefusal explains why a commit was rolled back. Unlike the reason, it is not stored.
type CommitRefusal struct {
	// Send is the index of the refused send, -1 if no single one is at fault.
	Send    int
	Refusal *Refusal
}

package command

import "fmt"

// Kind is the first byte of a command's encoding. The values are stored and replicated, so new ones may only be
// appended.
type Kind uint8

// The kinds of commands. Each belongs to the type of the same name.
const (
	KindConnOpen Kind = 1 + iota
	KindConnEnd
	KindSessionOpen
	KindSessionEnd
	KindLinkOpen
	KindLinkEnd
	KindSenderOpen
	KindSenderEnd
	KindAllow
	KindWithdraw
	KindSend
	KindSendForget
	KindSettle
	KindForget
	KindCommit
	KindRollback
	KindOutcome
	KindTokenOpen
	KindQueueCreate
	KindQueueDelete
	KindQueuePurge
	KindPart
	KindNodeUp
	KindNodeDown
	KindTick
	KindClusterInit
	KindDigest
	KindUserPut
	KindUserDelete
	KindNodeRoom
	KindTokenPut
	KindMemberAdd
	KindMemberRemove
	KindFinalize
	KindSetTime
	KindMemberGone
	KindPolicyPut
	KindPolicyDelete
	KindDuplicatesClear
	KindPrepare
	KindBranch
	KindAccessPut
	KindConnClose
	KindSubscriptionChange
	KindQueuePause
	KindPublish
	KindMove
	KindSubscriptionCreate
	KindClientIDClaim
	KindTemporaryCreate
	KindAddressDelete
	KindAddressQuery
	KindSubscriptionDeclare
	KindSubscriptionDrop
	KindSubscriptionQuery
	KindBridgePut
	KindBridgeChange
	KindBridgeReport
	KindBridgeClaim
	KindSwitchover
	KindExternalUserPut
	kindEnd // one past the last
)

// Command is one operation on the replicated state. Only this package's types implement it.
type Command interface {
	// Kind returns the first byte of the command's encoding.
	Kind() Kind
	append(dst []byte) []byte
	decode(r *reader)
}

// Append appends the encoding of c to dst: its kind (1 byte), the length of its body (uvarint), and the body. A
// record's body is a sequence of these, all from one connection or from the node itself.
func Append(dst []byte, c Command) []byte {
	dst = append(dst, byte(c.Kind()))
	// Reserve 4 bytes for a padded uvarint, so that the body can be encoded in place before its length is
	// known. The 28 bits suffice for any command below 256 MiB.
	at := len(dst)
	dst = append(dst, 0, 0, 0, 0)
	dst = c.append(dst)
	n := len(dst) - at - 4
	if n >= 1<<28 {
		panic(fmt.Sprintf("command: kind %d of %d bytes; the limit is 256 MiB", c.Kind(), n))
	}
	dst[at] = byte(n) | 0x80
	dst[at+1] = byte(n>>7) | 0x80
	dst[at+2] = byte(n>>14) | 0x80
	dst[at+3] = byte(n >> 21)
	return dst
}

// Decoder iterates over the commands in one record's body. It reuses one value of each kind, so a result of
// Next is valid only until Next returns the same kind again. Byte slices in it share memory with the body. The
// zero Decoder is ready to use. It is not safe for concurrent use.
type Decoder struct {
	r      reader
	one    reader // reads the current command; a field, to avoid an allocation per command
	values [kinds]Command
}

// Reset makes the decoder read from body.
func (d *Decoder) Reset(body []byte) { d.r = newReader(body) }

// Next returns the next command. It returns nil at the end of the body, or after an error, which Err then
// returns.
func (d *Decoder) Next() Command {
	if d.r.Len() == 0 {
		return nil
	}
	kind := Kind(d.r.Byte())
	body := d.r.Bytes()
	if d.r.Err() != nil {
		return nil
	}
	c := d.value(kind)
	if c == nil {
		d.r.Fail(fmt.Errorf("%w: %w: unknown command kind %d; this binary knows feature levels %d to %d",
			ErrEncoding, ErrNewer, kind, Level1, Level))
		return nil
	}
	d.one = newReader(body)
	c.decode(&d.one)
	if err := d.one.End(); err != nil {
		d.r.Fail(fmt.Errorf("command kind %d: %w", kind, err))
		return nil
	}
	return c
}

// Err returns the error that stopped Next, or nil. It wraps ErrEncoding.
func (d *Decoder) Err() error { return d.r.Err() }

func (d *Decoder) value(kind Kind) Command {
	if kind == 0 || kind >= kinds {
		return nil
	}
	if d.values[kind] == nil {
		d.values[kind] = newCommand(kind)
	}
	return d.values[kind]
}

// newCommands holds a constructor for each kind.
var newCommands = [kindEnd]func() Command{
	KindConnOpen:     func() Command { return new(ConnOpen) },
	KindConnEnd:      func() Command { return new(ConnEnd) },
	KindSessionOpen:  func() Command { return new(SessionOpen) },
	KindSessionEnd:   func() Command { return new(SessionEnd) },
	KindLinkOpen:     func() Command { return new(LinkOpen) },
	KindLinkEnd:      func() Command { return new(LinkEnd) },
	KindSenderOpen:   func() Command { return new(SenderOpen) },
	KindSenderEnd:    func() Command { return new(SenderEnd) },
	KindAllow:        func() Command { return new(Allow) },
	KindWithdraw:     func() Command { return new(Withdraw) },
	KindSend:         func() Command { return new(Send) },
	KindSendForget:   func() Command { return new(SendForget) },
	KindSettle:       func() Command { return new(Settle) },
	KindForget:       func() Command { return new(Forget) },
	KindCommit:       func() Command { return new(Commit) },
	KindRollback:     func() Command { return new(Rollback) },
	KindOutcome:      func() Command { return new(Outcome) },
	KindTokenOpen:    func() Command { return new(TokenOpen) },
	KindQueueCreate:  func() Command { return new(QueueCreate) },
	KindQueueDelete:  func() Command { return new(QueueDelete) },
	KindQueuePurge:   func() Command { return new(QueuePurge) },
	KindPart:         func() Command { return new(Part) },
	KindNodeUp:       func() Command { return new(NodeUp) },
	KindNodeDown:     func() Command { return new(NodeDown) },
	KindTick:         func() Command { return new(Tick) },
	KindClusterInit:  func() Command { return new(ClusterInit) },
	KindDigest:       func() Command { return new(Digest) },
	KindUserPut:      func() Command { return new(UserPut) },
	KindUserDelete:   func() Command { return new(UserDelete) },
	KindTokenPut:     func() Command { return new(TokenPut) },
	KindMemberAdd:    func() Command { return new(MemberAdd) },
	KindMemberRemove: func() Command { return new(MemberRemove) },
	KindNodeRoom:     func() Command { return new(NodeRoom) },
	KindFinalize:     func() Command { return new(Finalize) },
	KindSetTime:      func() Command { return new(SetTime) },
	KindMemberGone:   func() Command { return new(MemberGone) },
	KindPolicyPut:    func() Command { return new(PolicyPut) },
	KindPolicyDelete: func() Command { return new(PolicyDelete) },

	KindDuplicatesClear: func() Command { return new(DuplicatesClear) },
	KindPrepare:         func() Command { return new(Prepare) },
	KindBranch:          func() Command { return new(Branch) },

	KindAccessPut:          func() Command { return new(AccessPut) },
	KindConnClose:          func() Command { return new(ConnClose) },
	KindSubscriptionChange: func() Command { return new(SubscriptionChange) },
	KindQueuePause:         func() Command { return new(QueuePause) },
	KindPublish:            func() Command { return new(Publish) },
	KindMove:               func() Command { return new(Move) },
	KindSubscriptionCreate: func() Command { return new(SubscriptionCreate) },

	KindClientIDClaim:       func() Command { return new(ClientIDClaim) },
	KindTemporaryCreate:     func() Command { return new(TemporaryCreate) },
	KindAddressDelete:       func() Command { return new(AddressDelete) },
	KindAddressQuery:        func() Command { return new(AddressQuery) },
	KindSubscriptionDeclare: func() Command { return new(SubscriptionDeclare) },
	KindSubscriptionDrop:    func() Command { return new(SubscriptionDrop) },
	KindSubscriptionQuery:   func() Command { return new(SubscriptionQuery) },

	KindSwitchover:      func() Command { return new(Switchover) },
	KindExternalUserPut: func() Command { return new(ExternalUserPut) },
	KindBridgePut:       func() Command { return new(BridgePut) },
	KindBridgeChange:    func() Command { return new(BridgeChange) },
	KindBridgeReport:    func() Command { return new(BridgeReport) },
	KindBridgeClaim:     func() Command { return new(BridgeClaim) },
}

func newCommand(kind Kind) Command {
	if kind >= kindEnd {
		return newNext(kind)
	}
	return newCommands[kind]()
}

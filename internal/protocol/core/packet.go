package core

import "strconv"

// Packet is the content of one frame. Every packet type is a pointer to a struct of this package.
type Packet interface {
	// wireType returns the type byte that the packet has in a version.
	wireType(v Version) Type
	// fields reads or writes the packet's fields in wire order.
	fields(c *coder)
}

// Type is the type byte of a frame. Some packets have several, one for each generation of their layout.
type Type int8

// The packet types that clients and servers exchange.
const (
	TypePing                Type = 10
	TypeDisconnect          Type = 11
	TypeDisconnectConsumer  Type = 12
	TypeException           Type = 20
	TypeOK                  Type = 21
	TypeConfirmed           Type = 22
	TypeCreateSession       Type = 30
	TypeSessionCreated      Type = 31
	TypeReattach            Type = 32
	TypeReattachReply       Type = 33
	TypeCreateQueue         Type = 34
	TypeDeleteQueue         Type = 35
	TypeCreateSharedQueue   Type = 36
	TypeXAFailed            Type = 39
	TypeCreateConsumer      Type = 40
	TypeAck                 Type = 41
	TypeExpired             Type = 42
	TypeCommit              Type = 43
	TypeRollback            Type = 44
	TypeQueueQuery          Type = 45
	TypeQueueInfo           Type = 46
	TypeAddressQuery        Type = 49
	TypeAddressInfo         Type = 50
	TypeXAStart             Type = 51
	TypeXAEnd               Type = 52
	TypeXACommit            Type = 53
	TypeXAPrepare           Type = 54
	TypeXAReply             Type = 55
	TypeXARollback          Type = 56
	TypeXAJoin              Type = 57
	TypeXASuspend           Type = 58
	TypeXAResume            Type = 59
	TypeXAForget            Type = 60
	TypeXARecover           Type = 61
	TypeXARecovered         Type = 62
	TypeXASetTimeout        Type = 63
	TypeXASetTimeoutReply   Type = 64
	TypeXAGetTimeout        Type = 65
	TypeXAGetTimeoutReply   Type = 66
	TypeStart               Type = 67
	TypeStop                Type = 68
	TypeClose               Type = 69
	TypeConsumerCredit      Type = 70
	TypeSend                Type = 71
	TypeSendLarge           Type = 72
	TypeSendChunk           Type = 73
	TypeCloseConsumer       Type = 74
	TypeReceive             Type = 75
	TypeReceiveLarge        Type = 76
	TypeReceiveChunk        Type = 77
	TypeForceDelivery       Type = 78
	TypeCreditRequest       Type = 79
	TypeCreditGrant         Type = 80
	TypeIndividualAck       Type = 81
	TypeCreditDenied        Type = 82
	TypeMetadata            Type = 105
	TypeUniqueMetadata      Type = 106
	TypeSubscribeTopology   Type = 113
	TypeTopology            Type = 114
	TypeCheckFailover       Type = -4
	TypeCheckFailoverReply  Type = -5
	TypeCreateAddress       Type = -11
	TypeCreateQueueV2       Type = -12
	TypeCreateSharedQueueV2 Type = -13
	TypeQueueInfoV3         Type = -14
	TypeAddressInfoV4       Type = -15
	TypeTopologyV4          Type = -17
	TypeCreateSessionV2     Type = -18
	TypeDisconnectV3        Type = -19
	TypeCreateProducer      Type = -20
	TypeRemoveProducer      Type = -21
	TypeAddressInfoV5       Type = -22
)

// String returns the type's number for logs and errors.
func (t Type) String() string { return "packet type " + strconv.Itoa(int(t)) }

// constructors has a function for every known type, indexed by the type as an unsigned byte. Read only.
var constructors = func() (table [256]func() Packet) {
	add := func(create func() Packet, types ...Type) {
		for _, t := range types {
			table[uint8(t)] = create
		}
	}
	addConnectionPackets(add)
	addSessionPackets(add)
	addQueuePackets(add)
	addTransferPackets(add)
	addXAPackets(add)
	return table
}()

// registrar records the types that decode to the packet that create returns.
type registrar func(create func() Packet, types ...Type)

// newPacket returns an empty packet of type P.
func newPacket[T any, P interface {
	*T
	Packet
}]() Packet {
	return P(new(T))
}

// since returns current if v is at least first, and old otherwise.
func since(v, first Version, current, old Type) Type {
	if v >= first {
		return current
	}
	return old
}

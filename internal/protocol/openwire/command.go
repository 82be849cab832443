package openwire

import "strconv"

// Command is the content of one frame. Every command is a pointer to a struct of this package.
type Command interface {
	// Type returns the frame's type byte.
	Type() Type
	// Head returns the command's Header, for reading or changing.
	Head() *Header
	// fields reads or writes the fields after the header, in wire order.
	fields(c *coder)
}

// Header is the start of a command.
type Header struct {
	// CommandID counts a client's commands, through reconnects. A response names it as its CorrelationID.
	CommandID        int32
	ResponseRequired bool
}

// Head returns h.
func (h *Header) Head() *Header { return h }

// Type is the type byte of a frame, or of an object in it.
type Type uint8

// The commands that clients and brokers exchange.
const (
	TypeWireFormatInfo         Type = 1
	TypeBrokerInfo             Type = 2
	TypeConnectionInfo         Type = 3
	TypeSessionInfo            Type = 4
	TypeConsumerInfo           Type = 5
	TypeProducerInfo           Type = 6
	TypeTransactionInfo        Type = 7
	TypeDestinationInfo        Type = 8
	TypeRemoveSubscriptionInfo Type = 9
	TypeKeepAliveInfo          Type = 10
	TypeShutdownInfo           Type = 11
	TypeRemoveInfo             Type = 12
	TypeConnectionError        Type = 16
	TypeConsumerControl        Type = 17
	TypeConnectionControl      Type = 18
	TypeProducerAck            Type = 19
	TypeMessagePull            Type = 20
	TypeMessageDispatch        Type = 21
	TypeMessageAck             Type = 22
	TypeMessage                Type = 23
	TypeBytesMessage           Type = 24
	TypeMapMessage             Type = 25
	TypeObjectMessage          Type = 26
	TypeStreamMessage          Type = 27
	TypeTextMessage            Type = 28
	TypeBlobMessage            Type = 29
	TypeResponse               Type = 30
	TypeExceptionResponse      Type = 31
	TypeDataArrayResponse      Type = 33
	TypeIntegerResponse        Type = 34
)

// The objects that occur only as fields.
const (
	typeNull               Type = 0
	typeQueue              Type = 100
	typeTemporaryTopic     Type = 103
	typeMessageID          Type = 110
	typeLocalTransactionID Type = 111
	typeXATransactionID    Type = 112
	typeConnectionID       Type = 120
	typeSessionID          Type = 121
	typeConsumerID         Type = 122
	typeProducerID         Type = 123
	typeBrokerID           Type = 124
)

// String returns the type's number for logs and errors.
func (t Type) String() string { return "type " + strconv.Itoa(int(t)) }

// IsMessage reports whether a frame of this type decodes to a *Message.
func (t Type) IsMessage() bool { return t >= TypeMessage && t <= TypeBlobMessage }

// newCommand returns an empty command of a type, or nil if the type is unknown.
func newCommand(t Type) Command {
	if t.IsMessage() {
		return &Message{Kind: BodyKind(t - TypeMessage)}
	}
	switch t {
	case TypeWireFormatInfo:
		return new(WireFormatInfo)
	case TypeBrokerInfo:
		return new(BrokerInfo)
	case TypeConnectionInfo:
		return new(ConnectionInfo)
	case TypeSessionInfo:
		return new(SessionInfo)
	case TypeConsumerInfo:
		return new(ConsumerInfo)
	case TypeProducerInfo:
		return new(ProducerInfo)
	case TypeTransactionInfo:
		return new(TransactionInfo)
	case TypeDestinationInfo:
		return new(DestinationInfo)
	case TypeRemoveSubscriptionInfo:
		return new(RemoveSubscriptionInfo)
	case TypeKeepAliveInfo:
		return new(KeepAliveInfo)
	case TypeShutdownInfo:
		return new(ShutdownInfo)
	case TypeRemoveInfo:
		return new(RemoveInfo)
	case TypeConnectionError:
		return new(ConnectionError)
	case TypeConsumerControl:
		return new(ConsumerControl)
	case TypeConnectionControl:
		return new(ConnectionControl)
	case TypeProducerAck:
		return new(ProducerAck)
	case TypeMessagePull:
		return new(MessagePull)
	case TypeMessageDispatch:
		return new(MessageDispatch)
	case TypeMessageAck:
		return new(MessageAck)
	case TypeResponse:
		return new(Response)
	case TypeExceptionResponse:
		return new(ExceptionResponse)
	case TypeDataArrayResponse:
		return new(DataArrayResponse)
	case TypeIntegerResponse:
		return new(IntegerResponse)
	default:
		return nil
	}
}

func (c *coder) command(command Command) {
	if command.Type() != TypeWireFormatInfo {
		h := command.Head()
		c.int(&h.CommandID)
		c.bool(&h.ResponseRequired)
	}
	command.fields(c)
}

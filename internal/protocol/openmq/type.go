package openmq

import "strconv"

// Type is the type of a packet.
type Type uint16

// The types of packet. Most replies have no name here: see Reply.
const (
	TextMessage         Type = 1
	BytesMessage        Type = 2
	MapMessage          Type = 3
	StreamMessage       Type = 4
	ObjectMessage       Type = 5
	PlainMessage        Type = 6
	SendReply           Type = 9
	Hello               Type = 10
	Authenticate        Type = 12
	AddConsumer         Type = 14
	DeleteConsumer      Type = 16
	AddProducer         Type = 18
	Start               Type = 20
	Stop                Type = 22
	Acknowledge         Type = 24
	Browse              Type = 26
	Goodbye             Type = 28
	Redeliver           Type = 32
	CreateDestination   Type = 34
	DestroyDestination  Type = 36
	AuthenticateRequest Type = 38
	VerifyDestination   Type = 40
	Deliver             Type = 42
	StartTransaction    Type = 44
	CommitTransaction   Type = 46
	RollbackTransaction Type = 48
	SetClientID         Type = 50
	ResumeFlow          Type = 52
	Ping                Type = 54
	PrepareTransaction  Type = 56
	EndTransaction      Type = 58
	RecoverTransaction  Type = 60
	GenerateUID         Type = 62
	DeleteProducer      Type = 66
	CreateSession       Type = 68
	DestroySession      Type = 70
	InfoRequest         Type = 72
	Info                Type = 73
	GetLicense          Type = 76
	VerifyTransaction   Type = 78
)

// typeNames has the names that Open MQ's logs use. Read only.
var typeNames = map[Type]string{
	TextMessage:         "TEXT_MESSAGE",
	BytesMessage:        "BYTES_MESSAGE",
	MapMessage:          "MAP_MESSAGE",
	StreamMessage:       "STREAM_MESSAGE",
	ObjectMessage:       "OBJECT_MESSAGE",
	PlainMessage:        "MESSAGE",
	SendReply:           "SEND_REPLY",
	Hello:               "HELLO",
	Authenticate:        "AUTHENTICATE",
	AddConsumer:         "ADD_CONSUMER",
	DeleteConsumer:      "DELETE_CONSUMER",
	AddProducer:         "ADD_PRODUCER",
	Start:               "START",
	Stop:                "STOP",
	Acknowledge:         "ACKNOWLEDGE",
	Browse:              "BROWSE",
	Goodbye:             "GOODBYE",
	Redeliver:           "REDELIVER",
	CreateDestination:   "CREATE_DESTINATION",
	DestroyDestination:  "DESTROY_DESTINATION",
	AuthenticateRequest: "AUTHENTICATE_REQUEST",
	VerifyDestination:   "VERIFY_DESTINATION",
	Deliver:             "DELIVER",
	StartTransaction:    "START_TRANSACTION",
	CommitTransaction:   "COMMIT_TRANSACTION",
	RollbackTransaction: "ROLLBACK_TRANSACTION",
	SetClientID:         "SET_CLIENTID",
	ResumeFlow:          "RESUME_FLOW",
	Ping:                "PING",
	PrepareTransaction:  "PREPARE_TRANSACTION",
	EndTransaction:      "END_TRANSACTION",
	RecoverTransaction:  "RECOVER_TRANSACTION",
	GenerateUID:         "GENERATE_UID",
	DeleteProducer:      "DELETE_PRODUCER",
	CreateSession:       "CREATE_SESSION",
	DestroySession:      "DESTROY_SESSION",
	InfoRequest:         "INFO_REQUEST",
	Info:                "INFO",
	GetLicense:          "GET_LICENSE",
	VerifyTransaction:   "VERIFY_TRANSACTION",
}

// IsMessage reports whether packets of this type carry a JMS message.
func (t Type) IsMessage() bool { return t >= TextMessage && t <= PlainMessage }

// Reply returns the type of the reply to a request of type t.
func (t Type) Reply() Type {
	if t.IsMessage() {
		return SendReply
	}
	return t + 1
}

// String returns a name such as HELLO or HELLO_REPLY, or the number of an unknown type.
func (t Type) String() string {
	if name, ok := typeNames[t]; ok {
		return name
	}
	if name, ok := typeNames[t-1]; ok && t > Hello && t%2 == 1 {
		return name + "_REPLY"
	}
	return "type " + strconv.Itoa(int(t))
}

// Flags are the flags of a packet.
type Flags uint16

// The flags.
const (
	FlagQueue          Flags = 0x1 // the destination is a queue
	FlagRedelivered    Flags = 0x2
	FlagPersistent     Flags = 0x4
	FlagReplyWanted    Flags = 0x10
	FlagLast           Flags = 0x20  // the last message that a browser asked for
	FlagConnectionFlow Flags = 0x40  // the message uses up the connection's credit
	FlagFlow           Flags = 0x100 // the message uses up the consumer's or producer's credit
	FlagCompressed     Flags = 0x400
	FlagRepeat         Flags = 0x800 // the client has sent the request before
)

// The values of the property JMQStatus in a reply.
const (
	StatusOK                 = 200
	StatusBadRequest         = 400
	StatusForbidden          = 403
	StatusNotFound           = 404
	StatusNotAllowed         = 405
	StatusTimeout            = 408
	StatusConflict           = 409
	StatusGone               = 410
	StatusPreconditionFailed = 412
	StatusFull               = 414
	StatusTooLarge           = 423
	StatusError              = 500
	StatusNotImplemented     = 501
	StatusUnavailable        = 503
	StatusBadVersion         = 505
)

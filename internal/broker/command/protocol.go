package command

// Protocol is the wire protocol of a connection.
type Protocol uint8

// The protocols. Their numbers are stored.
const (
	ProtocolAMQP Protocol = iota
	ProtocolOpenMQ
	ProtocolCore     // of HornetQ and Artemis
	ProtocolSTOMP    // needs feature level 4
	ProtocolOpenWire // of ActiveMQ Classic; needs feature level 5
)

// String returns the protocol's name in settings, metrics and lists of connections.
func (p Protocol) String() string {
	switch p {
	case ProtocolAMQP:
		return "amqp"
	case ProtocolOpenMQ:
		return "openmq"
	case ProtocolCore:
		return "core"
	case ProtocolSTOMP:
		return "stomp"
	case ProtocolOpenWire:
		return "openwire"
	}
	return "unknown"
}

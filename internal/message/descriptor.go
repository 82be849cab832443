package message

// The numeric descriptors of the message sections (AMQP 1.0 3.2).
const (
	SectionHeader                = 0x70
	SectionDeliveryAnnotations   = 0x71
	SectionMessageAnnotations    = 0x72
	SectionProperties            = 0x73
	SectionApplicationProperties = 0x74
	SectionData                  = 0x75
	SectionAMQPSequence          = 0x76
	SectionAMQPValue             = 0x77
	SectionFooter                = 0x78
)

// FirstPrivateDescriptor is the first of the codes that a Reader never takes from a numeric descriptor. A type that has
// only a symbolic descriptor can use one of them in its Descriptors.
const FirstPrivateDescriptor = 1 << 63

// unknownDescriptor is the code of every descriptor that a Reader does not recognise.
const unknownDescriptor = 1<<64 - 1

// Descriptors maps symbolic descriptors to their numeric codes.
type Descriptors map[string]uint64

// sectionCodes maps the symbolic descriptors of the sections to their codes. It must not be modified.
var sectionCodes = Descriptors{
	"amqp:header:list":                SectionHeader,
	"amqp:delivery-annotations:map":   SectionDeliveryAnnotations,
	"amqp:message-annotations:map":    SectionMessageAnnotations,
	"amqp:properties:list":            SectionProperties,
	"amqp:application-properties:map": SectionApplicationProperties,
	"amqp:data:binary":                SectionData,
	"amqp:amqp-sequence:list":         SectionAMQPSequence,
	"amqp:amqp-value:*":               SectionAMQPValue,
	"amqp:footer:map":                 SectionFooter,
}

// SectionCode returns the code of a decoded descriptor: a ulong, or the symbol of a section. It reports false for any
// other descriptor.
func SectionCode(descriptor any) (code uint64, ok bool) {
	if name, ok := descriptor.(Symbol); ok {
		code, ok = sectionCodes[string(name)]
		return code, ok
	}
	code, ok = descriptor.(uint64)
	return code, ok
}

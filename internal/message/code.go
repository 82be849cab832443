package message

// The constructors of AMQP 1.0 (1.6), for code that reads values in place. A suffix of 0, 8 or 32 gives the bits of the
// value or of its size. In the name of a decimal, the number is part of the type.
const (
	CodeDescribed  = 0x00
	CodeNull       = 0x40
	CodeTrue       = 0x41
	CodeFalse      = 0x42
	CodeUint0      = 0x43
	CodeUlong0     = 0x44
	CodeList0      = 0x45
	CodeUbyte      = 0x50
	CodeByte       = 0x51
	CodeUint8      = 0x52
	CodeUlong8     = 0x53
	CodeInt8       = 0x54
	CodeLong8      = 0x55
	CodeBoolean    = 0x56
	CodeUshort     = 0x60
	CodeShort      = 0x61
	CodeUint       = 0x70
	CodeInt        = 0x71
	CodeFloat      = 0x72
	CodeDecimal32  = 0x74
	CodeUlong      = 0x80
	CodeLong       = 0x81
	CodeDouble     = 0x82
	CodeTimestamp  = 0x83
	CodeDecimal64  = 0x84
	CodeDecimal128 = 0x94
	CodeUUID       = 0x98
	CodeBinary8    = 0xa0
	CodeString8    = 0xa1
	CodeSymbol8    = 0xa3
	CodeBinary32   = 0xb0
	CodeString32   = 0xb1
	CodeSymbol32   = 0xb3
	CodeList8      = 0xc0
	CodeMap8       = 0xc1
	CodeList32     = 0xd0
	CodeMap32      = 0xd1
)

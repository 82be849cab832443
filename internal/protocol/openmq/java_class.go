package openmq

import (
	"encoding/binary"

	"github.com/oncemq/oncemq/internal/message/jms"
)

// The bytes of Java's serialization format that maps and streams need.
const (
	javaMagic = "\xac\xed\x00\x05"

	tagNull       = 0x70
	tagReference  = 0x71
	tagClass      = 0x72
	tagObject     = 0x73
	tagString     = 0x74
	tagArray      = 0x75
	tagEnd        = 0x78
	tagLongString = 0x7c

	// mapSizes starts the block of eight bytes in which a map has its numbers of buckets and entries.
	mapSizes = "\x77\x08"
	// firstHandle is the number by which a stream refers to its first class, string, array or object.
	firstHandle = 0x7e0000
)

// class is an index of classes. The boxed types and the byte array have the number of their jms.Kind.
type class uint8

const (
	noClass      = class(jms.KindNull)
	classBytes   = class(jms.KindBytes)
	classNumber  = classBytes + 1
	classHashMap = classBytes + 2
	classTable   = classBytes + 3
)

// classes has the only classes that a stream may contain. Read only.
var classes = [classTable + 1]struct {
	// descriptor is the encoding between tagClass and the parent.
	descriptor string
	parent     class
}{
	jms.KindBool:   {describeClass("java.lang.Boolean", 0xcd207280d59cfaee, "Zvalue"), noClass},
	jms.KindChar:   {describeClass("java.lang.Character", 0x348b47d96b1a2678, "Cvalue"), noClass},
	jms.KindByte:   {describeClass("java.lang.Byte", 0x9c4e6084ee50f51c, "Bvalue"), classNumber},
	jms.KindShort:  {describeClass("java.lang.Short", 0x684d37133460da52, "Svalue"), classNumber},
	jms.KindInt:    {describeClass("java.lang.Integer", 0x12e2a0a4f7818738, "Ivalue"), classNumber},
	jms.KindLong:   {describeClass("java.lang.Long", 0x3b8be490cc8f23df, "Jvalue"), classNumber},
	jms.KindFloat:  {describeClass("java.lang.Float", 0xdaedc9a2db3cf0ec, "Fvalue"), classNumber},
	jms.KindDouble: {describeClass("java.lang.Double", 0x80b3c24a296bfb04, "Dvalue"), classNumber},
	classBytes:     {describeClass("[B", 0xacf317f8060854e0), noClass},
	classNumber:    {describeClass("java.lang.Number", 0x86ac951d0b94e08b), noClass},
	classHashMap:   {describeClass("java.util.HashMap", 0x0507dac1c31660d1, "FloadFactor", "Ithreshold"), noClass},
	classTable:     {describeClass("java.util.Hashtable", 0x13bb0f25214ae4b8, "FloadFactor", "Ithreshold"), noClass},
}

// describeClass encodes a class descriptor. Each field is the letter of its type, followed by its name.
func describeClass(name string, serialVersion uint64, fields ...string) string {
	const serializable, writesOwnData = 0x02, 0x01
	flags := byte(serializable)
	if len(fields) > 1 { // the maps
		flags |= writesOwnData
	}
	b := binary.BigEndian.AppendUint64(appendTruncatedUTF(nil, name), serialVersion)
	b = append(b, flags, 0, byte(len(fields)))
	for _, field := range fields {
		b = appendTruncatedUTF(append(b, field[0]), field[1:])
	}
	return string(append(b, tagEnd))
}

package state

import (
	"encoding/binary"

	msgcodec "github.com/oncemq/oncemq/internal/message"
)

// The tests build messages by hand, so that they can be malformed and do not depend on the encoder under test.

// The descriptors of the sections of a head.
const (
	sectionHeader      = 0x70
	sectionDelivery    = 0x71
	sectionAnnotations = 0x72
	sectionProperties  = 0x73
	sectionApplication = 0x74
)

func appendSymbol(dst []byte, s string) []byte { return append(append(dst, 0xa3, byte(len(s))), s...) }

func appendText(dst []byte, s string) []byte {
	return append(binary.BigEndian.AppendUint32(append(dst, 0xb1), uint32(len(s))), s...)
}

// wrapMap returns a map32 of n encoded keys and values.
func wrapMap(pairs []byte, n int) []byte {
	dst := binary.BigEndian.AppendUint32([]byte{0xd1}, uint32(len(pairs)+4))
	return append(binary.BigEndian.AppendUint32(dst, uint32(n)), pairs...)
}

// symbolKeys returns the keys of a well-formed map that are symbols.
func symbolKeys(m msgcodec.Encoded) map[string]bool {
	keys := make(map[string]bool)
	entries := m.Entries()
	for key, _ := entries.NextPair(); key != nil; key, _ = entries.NextPair() {
		if key[0] == msgcodec.CodeSymbol8 {
			keys[string(key.Name())] = true
		}
	}
	return keys
}

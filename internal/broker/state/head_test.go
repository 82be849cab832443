package state

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/keys"
	"github.com/oncemq/oncemq/internal/message/selector"
)

// section encodes a section of the message format around a value.
func section(code byte, value ...byte) []byte { return append([]byte{0, 0x53, code}, value...) }

// text8 encodes a string of less than 256 bytes.
func text8(s string) []byte { return append([]byte{0xa1, byte(len(s))}, s...) }

// coloured returns a message whose application property "colour" is a number.
func coloured(body string, colour int) []byte {
	pairs := append(text8("colour"), 0x54, byte(colour))
	m := section(sectionApplication, append([]byte{0xc1, byte(len(pairs) + 1), 2}, pairs...)...)
	return append(m, section(0x77, text8(body)...)...)
}

// grouped prepends properties with a group-id to a message. If closes is true, the message closes its group.
func grouped(group string, closes bool, message []byte) []byte {
	list := append(bytes.Repeat([]byte{0x40}, 10), text8(group)...)
	n := byte(11)
	if closes {
		list, n = append(list, 0x70, 0xff, 0xff, 0xff, 0xff), 12
	}
	return append(section(sectionProperties, append([]byte{0xc0, byte(len(list) + 1), n}, list...)...), message...)
}

// unique returns a message with a colour, and a duplicate ID in the named application property.
func unique(property, id, body string, colour int) []byte {
	pairs := append(append(text8("colour"), 0x54, byte(colour)), append(text8(property), text8(id)...)...)
	m := section(sectionApplication, append([]byte{0xc1, byte(len(pairs) + 1), 4}, pairs...)...)
	return append(m, section(0x77, text8(body)...)...)
}

// withPriority prepends a header with a priority to a message.
func withPriority(message []byte, priority uint8) []byte {
	return append(section(sectionHeader, 0xc0, 4, 2, 0x40, 0x50, priority), message...)
}

// withTTL prepends a header with a priority and a TTL in ms to a message.
func withTTL(message []byte, priority uint8, ttl uint32) []byte {
	return append(binary.BigEndian.AppendUint32(section(sectionHeader, 0xc0, 9, 3, 0x40, 0x50, priority, 0x70), ttl), message...)
}

// withDelay prepends a delay or delivery-time annotation to a message.
func withDelay(message []byte, annotation string, ms int64) []byte {
	pairs := binary.BigEndian.AppendUint64(append(appendSymbol(nil, annotation), 0x81), uint64(ms))
	return append(section(sectionAnnotations, append([]byte{0xc1, byte(len(pairs) + 1), 2}, pairs...)...), message...)
}

// parsed returns the encoded form of a selector.
func parsed(t testing.TB, text string) []byte {
	t.Helper()
	s, err := selector.Parse(text)
	if err != nil {
		t.Fatal(err)
	}
	return s.AppendTo(nil)
}

// Heads of all lengths are stored in memory unchanged, and freeing them leaks no cells.
func TestHeadInMemory(t *testing.T) {
	m := New(testGroup)
	r := rand.New(rand.NewPCG(1, 2))
	kept := map[uint32][]byte{}
	for i := range 2000 {
		b := make([]byte, i%400)
		for j := range b {
			b[j] = byte(r.Uint32())
		}
		mi := m.store.messages.Alloc()
		m.store.keepHead(mi, b, b[:len(b)*(i%3)/2], uint32(i%2*i))
		if got := m.store.groupCode(mi); len(b) > 0 && got != uint32(i%2*i) {
			t.Fatalf("group %d of head %d", got, i)
		}
		kept[mi] = b
		if i%3 == 0 {
			for other := range kept {
				m.store.forgetHead(m.store.messages.At(other))
				delete(kept, other)
				break
			}
		}
	}
	for mi, want := range kept {
		if got := m.store.head([]byte("x"), mi); string(got) != "x"+string(want) {
			t.Fatalf("%x, want %x", got, want)
		}
		m.store.forgetHead(m.store.messages.At(mi))
	}
	if n := m.store.cells.Len(); n != 0 {
		t.Errorf("%d cells are left", n)
	}
}

// A message is read back exactly as it was sent, even as a dead letter, whose body stays under its original
// key.
func TestReadMessage(t *testing.T) {
	b := newBroker(t)
	p := b.connect(1, "p")
	p.receiver(1, "q", 3)
	all := []string{"no section", string(coloured("x", 7)), string(section(sectionProperties, 0x45))}
	p.send("q", all...)
	refs := b.refs()
	read := func(queue string, n uint64) string {
		m, ok, err := ReadMessage(nil, testGroup, b.m.addresses.byName[queue].inc, n, b.disk.get)
		if !ok || err != nil {
			t.Fatal(ok, err)
		}
		return string(m)
	}
	for i, want := range all {
		if got := read("q", uint64(i+1)); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
	p.settle(1, command.Rejected, refs...)
	for i, want := range all {
		if got := read("DLQ.q", uint64(i+1)); got != want {
			t.Errorf("dead letter %q, want %q", got, want)
		}
	}
	if _, ok, err := ReadMessage(nil, testGroup, b.m.addresses.byName["q"].inc, 1, b.disk.get); ok || err != nil {
		t.Errorf("one that is gone: %v, %v", ok, err)
	}
	key := string(keys.AppendNumbered(nil, testGroup, keys.Message, b.m.addresses.byName["DLQ.q"].inc, 1))
	b.disk.kv[key] = string(binary.AppendUvarint(nil, 1<<40)[:3])
	if _, _, err := ReadMessage(nil, testGroup, b.m.addresses.byName["DLQ.q"].inc, 1, b.disk.get); err == nil {
		t.Error("a corrupt record was read")
	}
}

// colours returns a selector for the messages of colour n, or nil if n is 0.
func colours(t testing.TB, n int) []byte {
	if n == 0 {
		return nil
	}
	return parsed(t, fmt.Sprintf("colour = %d", n))
}

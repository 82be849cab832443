package message

import (
	"bytes"
	"testing"
)

// The two ways to step over a described value disagree on valid input. Stored logs depend on both.
func TestCursorKeepsItsRulesForNestedDescriptors(t *testing.T) {
	chain := func(n int) []byte { return append(bytes.Repeat([]byte{0x00, 0x53, 1}, n), 0x41) }
	for name, c := range map[string]struct {
		value         []byte
		next, encoded bool
	}{
		"one descriptor":         {chain(1), true, true},
		"seven descriptors":      {chain(7), true, true},
		"eight descriptors":      {chain(8), true, false},
		"a described descriptor": {[]byte{0x00, 0x00, 0x53, 1, 0x53, 2, 0x41}, false, true},
	} {
		if _, err := SkipValue(c.value, Limits{}); err != nil {
			t.Errorf("%s is not valid: %v", name, err)
		}
		if _, _, ok := (&Cursor{c.value}).Next(); ok != c.next {
			t.Errorf("%s: Next reports %v, want %v", name, ok, c.next)
		}
		if v := (&Cursor{c.value}).NextEncoded(); bytes.Equal(v, c.value) != c.encoded {
			t.Errorf("%s: NextEncoded returns %x", name, v)
		}
	}
}

func TestMapChecksDifferOnlyForTrailingBytes(t *testing.T) {
	const entry = "\xa3\x01k\x41"
	nulls := func(n int) Encoded {
		return appendCompound32(nil, CodeMap32, append([]byte(entry), bytes.Repeat([]byte{0x40}, n-2)...), n)
	}
	for name, c := range map[string]struct {
		value           Encoded
		lookup, entries bool
	}{
		"well formed":       {Encoded("\xc1\x05\x02" + entry), true, true},
		"trailing bytes":    {Encoded("\xc1\x06\x02" + entry + "\x40"), true, false},
		"a wrong size":      {Encoded("\xc1\x04\x02" + entry), false, false},
		"an odd count":      {Encoded("\xc1\x06\x03" + entry + "\x40"), false, false},
		"missing entries":   {Encoded("\xc1\x05\x04" + entry), false, false},
		"the largest count": {nulls(4096), true, true},
		"a larger count":    {nulls(4098), false, false},
	} {
		if v := c.value.Lookup("k"); (v != nil) != c.lookup {
			t.Errorf("%s: Lookup returns %x", name, v)
		}
		if entries := c.value.Entries(); (entries.find("k") != nil) != c.entries {
			t.Errorf("%s: Entries finds the key: %v, want %v", name, !c.entries, c.entries)
		}
		if entries := c.value.UncheckedEntries(); entries.find("k") == nil {
			t.Errorf("%s: UncheckedEntries misses the key", name)
		}
	}
}

func TestMapBuilderWritesFixedEncodings(t *testing.T) {
	var m MapBuilder
	m.Symbol("a", "x")
	m.Text("b", "\xff")
	m.Uint("c", 0)
	m.Ulong("d", 1)
	m.Long("e", -1)
	m.Timestamp("f", 2)
	m.List("g", []byte{0x40}, 1)
	m.Encoded("h", Encoded{0x41})
	const want = "\xd1\x00\x00\x00\x50\x00\x00\x00\x10" +
		"\xa3\x01a\xa3\x01x" +
		"\xa3\x01b\xb1\x00\x00\x00\x01\xff" +
		"\xa3\x01c\x70\x00\x00\x00\x00" +
		"\xa3\x01d\x80\x00\x00\x00\x00\x00\x00\x00\x01" +
		"\xa3\x01e\x81\xff\xff\xff\xff\xff\xff\xff\xff" +
		"\xa3\x01f\x83\x00\x00\x00\x00\x00\x00\x00\x02" +
		"\xa3\x01g\xd0\x00\x00\x00\x05\x00\x00\x00\x01\x40" +
		"\xa3\x01h\x41"
	if got := m.Bytes(); string(got) != want {
		t.Errorf("got  %x\nwant %x", got, want)
	}
}

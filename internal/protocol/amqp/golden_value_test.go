package amqp

import (
	"bytes"
	"math"
	"reflect"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

var long300 = strings.Repeat("x", 300)

// goldenValues are written out from part 1 of the specification. Each is tested in both directions.
var goldenValues = []golden{
	{"null", "40", nil},
	{"true", "41", true},
	{"false", "42", false},
	{"ubyte", "50 ff", uint8(255)},
	{"ushort", "60 01 02", uint16(0x0102)},
	{"uint0", "43", uint32(0)},
	{"smalluint", "52 ff", uint32(255)},
	{"uint", "70 00 00 01 00", uint32(256)},
	{"ulong0", "44", uint64(0)},
	{"smallulong", "53 01", uint64(1)},
	{"ulong", "80 ff ff ff ff ff ff ff ff", uint64(math.MaxUint64)},
	{"byte", "51 80", int8(-128)},
	{"short", "61 ff fe", int16(-2)},
	{"smallint", "54 ff", int32(-1)},
	{"int", "71 80 00 00 00", int32(math.MinInt32)},
	{"smalllong", "55 80", int64(-128)},
	{"long", "81 00 00 00 00 00 00 00 80", int64(128)},
	{"float", "72 3f 80 00 00", float32(1)},
	{"double", "82 c0 00 00 00 00 00 00 00", float64(-2)},
	{"decimal32", "74 01 02 03 04", message.Decimal32{1, 2, 3, 4}},
	{"decimal64", "84 01 02 03 04 05 06 07 08", message.Decimal64{1, 2, 3, 4, 5, 6, 7, 8}},
	{
		"decimal128", "94 01 02 03 04 05 06 07 08 09 0a 0b 0c 0d 0e 0f 10",
		message.Decimal128{1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16},
	},
	{"char", "73 00 10 ff ff", message.Char(0x10ffff)},
	{"timestamp, least", "83 80 00 00 00 00 00 00 00", message.Timestamp(math.MinInt64)},
	{"timestamp, most", "83 7f ff ff ff ff ff ff ff", message.Timestamp(math.MaxInt64)},
	{
		"uuid", "98 01 02 03 04 05 06 07 08 09 0a 0b 0c 0d 0e 0f 10",
		message.UUID{1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16},
	},
	{"vbin8", "a0 02 00 ff", []byte{0, 255}},
	{"vbin8, empty", "a0 00", []byte{}},
	{"vbin32", "b0 00 00 01 2c '" + long300, []byte(long300)},
	{"str8", "a1 03 e2 82 ac", "€"},
	{"str32", "b1 00 00 01 2c '" + long300, long300},
	{"sym8", "a3 03 'abc", message.Symbol("abc")},
	{"sym32", "b3 00 00 01 2c '" + long300, message.Symbol(long300)},
	{"list0", "45", message.List{}},
	{"list8", "c0 04 02 41 52 07", message.List{true, uint32(7)}},
	{"list32", "d0 00 00 01 35 00 00 00 01 b1 00 00 01 2c '" + long300, message.List{long300}},
	{"map8, empty", "c1 01 00", message.Map{}},
	{"map8, order of the wire", "c1 09 04 a3 01 'b 41 a3 01 'a 42", message.Map{
		{Key: message.Symbol("b"), Value: true}, {Key: message.Symbol("a"), Value: false},
	}},
	{"map8, duplicates", "c1 09 04 a3 01 'a 41 a3 01 'a 42", message.Map{
		{Key: message.Symbol("a"), Value: true}, {Key: message.Symbol("a"), Value: false},
	}},
	{"described", "00 53 05 a1 01 'x", &message.Described{Descriptor: uint64(5), Value: "x"}},
	{"described by symbol", "00 a3 03 'a:b 45", &message.Described{
		Descriptor: message.Symbol("a:b"), Value: message.List{},
	}},
	{"described twice", "00 53 05 00 53 06 40", &message.Described{
		Descriptor: uint64(5), Value: &message.Described{Descriptor: uint64(6)},
	}},
	{
		"descriptor that is described", "00 00 53 05 53 06 40",
		&message.Described{Descriptor: &message.Described{Descriptor: uint64(5), Value: uint64(6)}},
	},
	{"array of null", "e0 02 03 40", message.Array{Type: message.TypeNull, Items: []any{nil, nil, nil}}},
	{"array of boolean", "e0 04 02 56 01 00", message.Array{Type: message.TypeBoolean, Items: []any{true, false}}},
	{"array of ubyte", "e0 04 02 50 01 ff", message.Array{Type: message.TypeUbyte, Items: []any{uint8(1), uint8(255)}}},
	{"array of byte", "e0 03 01 51 ff", message.Array{Type: message.TypeByte, Items: []any{int8(-1)}}},
	{"array of ushort", "e0 04 01 60 00 01", message.Array{Type: message.TypeUshort, Items: []any{uint16(1)}}},
	{"array of short", "e0 04 01 61 ff ff", message.Array{Type: message.TypeShort, Items: []any{int16(-1)}}},
	{"array of small uint", "e0 04 02 52 00 ff", message.Array{
		Type: message.TypeUint, Items: []any{uint32(0), uint32(255)},
	}},
	{"array of uint", "e0 0a 02 70 00 00 00 01 00 00 01 00", message.Array{
		Type: message.TypeUint, Items: []any{uint32(1), uint32(256)},
	}},
	{"array of small ulong", "e0 04 02 53 05 07", message.Ulongs(5, 7)},
	{"array of ulong", "e0 0a 01 80 00 00 00 00 00 00 01 00", message.Ulongs(256)},
	{"array of small int", "e0 04 02 54 ff 01", message.Array{Type: message.TypeInt, Items: []any{int32(-1), int32(1)}}},
	{"array of int", "e0 06 01 71 00 00 00 80", message.Array{Type: message.TypeInt, Items: []any{int32(128)}}},
	{"array of small long", "e0 03 01 55 80", message.Array{Type: message.TypeLong, Items: []any{int64(-128)}}},
	{"array of long", "e0 0a 01 81 00 00 00 00 00 00 00 80", message.Array{
		Type: message.TypeLong, Items: []any{int64(128)},
	}},
	{"array of float", "e0 06 01 72 3f 80 00 00", message.Array{Type: message.TypeFloat, Items: []any{float32(1)}}},
	{"array of double", "e0 0a 01 82 c0 00 00 00 00 00 00 00", message.Array{
		Type: message.TypeDouble, Items: []any{float64(-2)},
	}},
	{"array of char", "e0 06 01 73 00 00 00 41", message.Array{Type: message.TypeChar, Items: []any{message.Char('A')}}},
	{"array of timestamp", "e0 0a 01 83 00 00 00 00 00 00 00 01", message.Array{
		Type: message.TypeTimestamp, Items: []any{message.Timestamp(1)},
	}},
	{"array of decimal32", "e0 06 01 74 01 02 03 04", message.Array{
		Type: message.TypeDecimal32, Items: []any{message.Decimal32{1, 2, 3, 4}},
	}},
	{
		"array of uuid", "e0 12 01 98 01 02 03 04 05 06 07 08 09 0a 0b 0c 0d 0e 0f 10",
		message.Array{Type: message.TypeUUID, Items: []any{
			message.UUID{1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16},
		}},
	},
	{"array of binary", "e0 05 02 a0 00 01 ff", message.Array{
		Type: message.TypeBinary, Items: []any{[]byte{}, []byte{255}},
	}},
	{"array of string", "e0 06 02 a1 01 'a 01 'b", message.Array{Type: message.TypeString, Items: []any{"a", "b"}}},
	{"array of symbol", "e0 06 02 a3 01 'a 01 'b", message.Symbols("a", "b")},
	{
		"array of list", "e0 17 02 d0 00 00 00 05 00 00 00 01 41 00 00 00 08 00 00 00 04 41 41 41 41",
		message.Array{Type: message.TypeList, Items: []any{message.List{true}, message.List{true, true, true, true}}},
	},
	{"array of map", "e0 0c 01 d1 00 00 00 06 00 00 00 02 41 42", message.Array{
		Type: message.TypeMap, Items: []any{message.Map{{Key: true, Value: false}}},
	}},
	{
		"array of array", "e0 0c 01 f0 00 00 00 06 00 00 00 01 50 07",
		message.Array{Type: message.TypeArray, Items: []any{message.Array{Type: message.TypeUbyte, Items: []any{uint8(7)}}}},
	},
	{"array of described", "e0 06 01 00 53 05 50 07", message.Array{
		Type: message.TypeUbyte, Descriptor: uint64(5), Items: []any{uint8(7)},
	}},
	{"array, empty", "e0 02 00 a3", message.Symbols()},
}

func TestGoldenValues(t *testing.T) {
	for _, g := range goldenValues {
		t.Run(g.name, func(t *testing.T) {
			b := wire(t, g.wire)
			if got := message.AppendValue(nil, g.want); !bytes.Equal(got, b) {
				t.Errorf("written %x\n   want %x", got, b)
			}
			if err := message.CheckValue(g.want); err != nil {
				t.Error(err)
			}
			got, n, err := message.DecodeValue(append(b, 0xff), message.Limits{})
			if err != nil || n != len(b) {
				t.Fatalf("%d bytes of %d, %v", n, len(b), err)
			}
			if !reflect.DeepEqual(got, g.want) {
				t.Errorf("read %#v\nwant %#v", got, g.want)
			}
			if n, err := message.SkipValue(b, message.Limits{}); err != nil || n != len(b) {
				t.Errorf("skipped %d bytes of %d, %v", n, len(b), err)
			}
			if c := message.CloneValue(got); !reflect.DeepEqual(c, got) {
				t.Errorf("cloned %#v", c)
			}
			for i := range b {
				if _, _, err := message.DecodeValue(b[:i:i], message.Limits{}); err == nil {
					t.Errorf("%d bytes of %d are a whole value", i, len(b))
				}
				if _, err := message.SkipValue(b[:i:i], message.Limits{}); err == nil {
					t.Errorf("%d bytes of %d are a whole value to skip", i, len(b))
				}
			}
		})
	}
}

// The wide encodings of values that we write in a narrow one must be decoded too.
func TestReadOnlyValues(t *testing.T) {
	for _, g := range []golden{
		{"boolean true", "56 01", true},
		{"boolean false", "56 00", false},
		{"uint of four bytes", "70 00 00 00 00", uint32(0)},
		{"ulong of eight bytes", "80 00 00 00 00 00 00 00 05", uint64(5)},
		{"int of four bytes", "71 ff ff ff ff", int32(-1)},
		{"long of eight bytes", "81 ff ff ff ff ff ff ff ff", int64(-1)},
		{"vbin32, short", "b0 00 00 00 01 07", []byte{7}},
		{"str32, short", "b1 00 00 00 01 'a", "a"},
		{"sym32, short", "b3 00 00 00 01 'a", message.Symbol("a")},
		{"list8, empty", "c0 01 00", message.List{}},
		{"list32, empty", "d0 00 00 00 04 00 00 00 00", message.List{}},
		{"map32", "d1 00 00 00 06 00 00 00 02 41 42", message.Map{{Key: true, Value: false}}},
		{"array32", "f0 00 00 00 06 00 00 00 01 50 07", message.Array{Type: message.TypeUbyte, Items: []any{uint8(7)}}},
		{"array of true without width", "e0 02 02 41", message.Array{Type: message.TypeBoolean, Items: []any{true, true}}},
		{"array of false without width", "e0 02 01 42", message.Array{Type: message.TypeBoolean, Items: []any{false}}},
		{"array of uint0", "e0 02 01 43", message.Array{Type: message.TypeUint, Items: []any{uint32(0)}}},
		{"array of ulong0", "e0 02 01 44", message.Ulongs(0)},
		{"array of list0", "e0 02 02 45", message.Array{
			Type: message.TypeList, Items: []any{message.List{}, message.List{}},
		}},
		{"array of list8", "e0 05 01 c0 02 01 41", message.Array{Type: message.TypeList, Items: []any{message.List{true}}}},
		{"lone surrogate", "73 00 00 d8 00", message.Char(0xd800)},
		{"NUL and newline", "a1 02 00 0a", "\x00\n"},
	} {
		got, n, err := message.DecodeValue(wire(t, g.wire), message.Limits{})
		if err != nil || n != len(wire(t, g.wire)) {
			t.Errorf("%s: %d bytes, %v", g.name, n, err)
		} else if !reflect.DeepEqual(got, g.want) {
			t.Errorf("%s: read %#v, want %#v", g.name, got, g.want)
		}
		if n, err := message.SkipValue(wire(t, g.wire), message.Limits{}); err != nil || n != len(wire(t, g.wire)) {
			t.Errorf("%s: skipped %d bytes, %v", g.name, n, err)
		}
	}
}

// The short encodings end where their size or count no longer fits into one byte.
func TestShortEncodingsEndAt255(t *testing.T) {
	nulls := func(n int) message.List { return make(message.List, n) }
	text := func(n int) string { return strings.Repeat("x", n) }
	for _, c := range []struct {
		name   string
		v      any
		code   byte
		length int
	}{
		{"str8", text(255), 0xa1, 2 + 255},
		{"str32", text(256), 0xb1, 5 + 256},
		{"vbin8", make([]byte, 255), 0xa0, 2 + 255},
		{"vbin32", make([]byte, 256), 0xb0, 5 + 256},
		{"sym8", message.Symbol(text(255)), 0xa3, 2 + 255},
		{"sym32", message.Symbol(text(256)), 0xb3, 5 + 256},
		{"list8", nulls(254), 0xc0, 3 + 254},
		{"list32", nulls(255), 0xd0, 9 + 255},
		{"list8 of one", message.List{text(252)}, 0xc0, 3 + 254},
		{"list32 of one", message.List{text(253)}, 0xd0, 9 + 255},
		{"map8", message.Map{{Key: text(251), Value: nil}}, 0xc1, 3 + 254},
		{"map32", message.Map{{Key: text(252), Value: nil}}, 0xd1, 9 + 255},
		{"array8", message.Array{Type: message.TypeNull, Items: nulls(255)}, 0xe0, 4},
		{"array32", message.Array{Type: message.TypeNull, Items: nulls(256)}, 0xf0, 10},
		{"array8 of bytes", message.Array{Type: message.TypeString, Items: []any{text(252)}}, 0xe0, 3 + 254},
		{"array32 of bytes", message.Array{Type: message.TypeString, Items: []any{text(253)}}, 0xf0, 9 + 255},
		{"symbols8", message.Symbols(message.Symbol(text(252))), 0xe0, 3 + 254},
		{"symbols32", message.Symbols(message.Symbol(text(253))), 0xf0, 9 + 255},
	} {
		b := message.AppendValue([]byte("ab"), c.v)[2:]
		if b[0] != c.code || len(b) != c.length {
			t.Errorf("%s: constructor 0x%02x, %d bytes", c.name, b[0], len(b))
		}
		if v, n, err := message.DecodeValue(b, message.Limits{}); err != nil || n != len(b) || !same(v, c.v) {
			t.Errorf("%s: %d bytes, %v", c.name, n, err)
		}
	}
	long := &Coordinator{Capabilities: []message.Symbol{message.Symbol(text(300)), "b"}}
	if v, err := readComposite(long.AppendAMQP(nil), message.Limits{}); err != nil || !reflect.DeepEqual(v, long) {
		t.Errorf("symbols in the long encoding: %v, %v", v, err)
	}
}

func TestNaNKeepsItsBits(t *testing.T) {
	for _, s := range []string{"72 7f c0 00 01", "82 ff f8 00 00 00 00 00 07"} {
		b := wire(t, s)
		v, _, err := message.DecodeValue(b, message.Limits{})
		testkit.Must(t, err)
		if got := message.AppendValue(nil, v); !bytes.Equal(got, b) {
			t.Errorf("%x came back as %x", b, got)
		}
	}
}

func TestInt(t *testing.T) {
	if got := message.AppendValue(nil, 300); !bytes.Equal(got, wire(t, "81 00 00 00 00 00 00 01 2c")) {
		t.Errorf("300 is %x", got)
	}
	if got := message.AppendValue(nil,
		message.Array{Type: message.TypeLong, Items: []any{1, int64(300)}}); len(got) != 4+16 {
		t.Errorf("an array of int and int64 is %x", got)
	}
}

func TestCheckValue(t *testing.T) {
	deep := any("x")
	for range message.MaxDepth + 1 {
		deep = message.List{deep}
	}
	for name, v := range map[string]any{
		"struct":                 struct{}{},
		"in a list":              message.List{make(chan int)},
		"in a map":               message.Map{{Key: "k", Value: []string{"x"}}},
		"map key":                message.Map{{Key: struct{}{}, Value: 1}},
		"in a described":         &message.Described{Descriptor: uint64(1), Value: struct{}{}},
		"descriptor null":        &message.Described{Value: "x"},
		"array item":             message.Array{Type: message.TypeUint, Items: []any{uint64(1)}},
		"array type":             message.Array{Type: 0x52, Items: []any{uint32(1)}},
		"array without type":     message.Array{},
		"char beyond":            message.Char(0x110000),
		"nested deeper than can": deep,
	} {
		if message.CheckValue(v) == nil {
			t.Errorf("%s passes", name)
		}
	}
	for name, v := range map[string]any{"int": 5, "composite": &Declare{}, "policy": DeleteOnClose, "nil": nil} {
		if err := message.CheckValue(v); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// Invalid text is repaired on encoding, so that a peer does not refuse the frame.
func TestTextIsMadeValid(t *testing.T) {
	v, _, err := message.DecodeValue(message.AppendValue(nil, "a\xffb"), message.Limits{})
	if err != nil || v != "a\uFFFDb" {
		t.Errorf("string: %q, %v", v, err)
	}
	v, _, err = message.DecodeValue(message.AppendValue(nil, message.Symbol("a€b")), message.Limits{})
	if err != nil || v != message.Symbol("a?b") {
		t.Errorf("symbol: %q, %v", v, err)
	}
	v, _, err = message.DecodeValue(message.AppendValue(nil,
		message.Symbols("ä", message.Symbol(strings.Repeat("ä", 200)))), message.Limits{})
	if err != nil || !reflect.DeepEqual(v, message.Symbols("?", message.Symbol(strings.Repeat("?", 200)))) {
		t.Errorf("symbols: %v, %v", v, err)
	}
	// A run of invalid bytes becomes one replacement character. Single ones triple in size, here beyond the
	// short encoding.
	grown := strings.Repeat("\xffa", 120)
	v, _, err = message.DecodeValue(message.AppendValue(nil, message.Array{Type: message.TypeString, Items: []any{grown}}),
		message.Limits{})
	if err != nil || v.(message.Array).Items[0] != strings.Repeat("\uFFFDa", 120) {
		t.Errorf("strings in an array: %v, %v", v, err)
	}
}

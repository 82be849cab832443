package kv

import (
	"encoding/hex"
	"reflect"
	"testing"
)

// The key of the applied index in docs/format/pebble.md must never change.
func TestGoldenAppliedKey(t *testing.T) {
	if got, want := hex.EncodeToString(appendAppliedKey(nil, 0x0102)), "ffff610102"; got != want {
		t.Errorf("applied key:\n got %s\nwant %s", got, want)
	}
}

func TestGoldenRun(t *testing.T) {
	id, _ := blockOf([]byte{0, 1, 0x30, 0, 0, 0, 0, 0, 0, 1, 0x45})
	r := run{keys: 1<<1 | 1<<63}
	r.values[1], r.values[63] = []byte("ab"), []byte{}
	stored := r.encode(nil)
	wantHex(t, appendRunKey(nil, id.bytes()), "ffff72"+"0001300000000000000140")
	wantHex(t, stored, "0200000000000080"+"026162"+"00")
	var back run
	if err := back.decode(stored); err != nil || !reflect.DeepEqual(back, r) {
		t.Errorf("decoded %x, %v", back.keys, err)
	}
	for n := range stored {
		if back.decode(stored[:n]) == nil || back.decode(append(stored[:len(stored):len(stored)], byte(n))) == nil {
			t.Errorf("a run that is cut to %d bytes, or has a byte too many, was accepted", n)
		}
	}
}

func TestGoldenNumbering(t *testing.T) {
	n := numbering{{[]byte{0, 1, 0x30}, 19}, {[]byte{0, 1, 0x33}, 27}}
	wantHex(t, append(numberingKey(1), n.encode()...), "ffff6e0001"+"1303000130"+"1b03000133")
	if back, err := decodeNumbering(n.encode()); err != nil || !reflect.DeepEqual(back, n) {
		t.Errorf("decoded %v, %v", back, err)
	}
	for _, bad := range []string{"\x13", "\x13\x03\x00", "\x29\x01\x00", "\x08\x01\x00"} {
		if _, err := decodeNumbering([]byte(bad)); err == nil {
			t.Errorf("%x was accepted", bad)
		}
	}
}

func TestGoldenReference(t *testing.T) {
	m := &marker{mark: [markBytes]byte([]byte("the mark")), prefixes: [][]byte{{0, 1, 4}, {0, 1, 0x80}}}
	wantHex(t, append(markerKey(1), m.stored()...), "ffff760001"+"746865206d61726b"+"03000104"+"03000180")
	if back, err := decodeMarker(m.stored()); err != nil || !reflect.DeepEqual(back, m) {
		t.Errorf("decoded %v, %v", back, err)
	}
	extents := []extent{
		{reference: reference{file: 1, offset: 300, length: 3, index: 4, entryOffset: 5, crc: 0x0a0b0c0d}},
		{literal: []byte("ab")},
	}
	stored := m.encode(nil, extents)
	wantHex(t, stored, "746865206d61726b"+"01ac02030405"+"0d0c0b0a"+"00026162")
	if back, err := decodeExtents(nil, stored); err != nil || !reflect.DeepEqual(back, extents) {
		t.Errorf("decoded %v, %v", back, err)
	}
	for n := markBytes + 1; n < len(stored); n++ {
		if _, err := decodeExtents(nil, stored[:n]); err == nil && n != len(stored)-4 {
			t.Errorf("a reference that is cut to %d bytes was accepted", n)
		}
	}
}

func wantHex(t *testing.T, got []byte, want string) {
	t.Helper()
	if hex.EncodeToString(got) != want {
		t.Errorf("\n got %x\nwant %s", got, want)
	}
}

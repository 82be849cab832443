package bodyhash

import (
	"strings"
	"testing"
)

const (
	data     = "\x00\x53\x75"
	sequence = "\x00\x53\x76"
	value    = "\x00\x53\x77"
	footer   = "\x00\x53\x78\xc1\x05\x02\xa3\x01k\x41"
)

// bodies has the encodings of one body in each row. The hashes are stored, so none may ever change.
var bodies = []struct {
	name      string
	hash      uint64
	encodings []string
}{
	{"nothing", 0xda2d24bc5b72c4f5, []string{"", value + "\x40", data + "\xa0\x00", value + "\xa1\x00", footer}},
	{"text", 0x2e3801ad60c86eb3, []string{
		value + "\xa1\x03abc", value + "\xb1\x00\x00\x00\x03abc", value + "\xa0\x03abc", data + "\xa0\x03abc" + footer,
		data + "\xa0\x01a" + data + "\xa0\x00" + data + "\xb0\x00\x00\x00\x02bc",
		"\x00\xa3\x10amqp:data:binary\xa0\x03abc", "\x00\x80\x00\x00\x00\x00\x00\x00\x00\x75\xa0\x03abc",
	}},
	{"other text", 0xbe36b90d24781a92, []string{value + "\xa1\x03abd"}},
	{"JSON", 0xc434224232ebbbc9, []string{value + "\xa1\x0d" + `{"a":1,"b":2}`}},
	{"JSON in another order", 0x1d507be161369c77, []string{value + "\xa1\x0d" + `{"b":2,"a":1}`}},
	{"one", 0x9ec5b305be874691, []string{
		value + "\x54\x01", value + "\x52\x01", value + "\x81\x00\x00\x00\x00\x00\x00\x00\x01",
	}},
	{"minus one", 0xc308eded2dfe7310, []string{value + "\x54\xff", value + "\x71\xff\xff\xff\xff"}},
	{"true", 0x72ecfcc90f95a76d, []string{value + "\x41", value + "\x56\x01"}},
	{"map", 0x7e704181f23be538, []string{
		value + "\xc1\x0b\x04\xa1\x01a\x54\x01\xa1\x01b\x54\x02",
		value + "\xd1\x00\x00\x00\x11\x00\x00\x00\x04\xb1\x00\x00\x00\x01b\x55\x02\xa3\x01a\x55\x01",
	}},
	{"map with swapped values", 0x12376ca3ec2d9f55, []string{value + "\xc1\x0b\x04\xa1\x01a\x54\x02\xa1\x01b\x54\x01"}},
	{"map in a list", 0x892e6a37330c1d9b, []string{
		value + "\xc0\x0c\x01\xc1\x09\x04\xa1\x01a\x41\xa1\x01b\x42",
		value + "\xc0\x0c\x01\xc1\x09\x04\xa1\x01b\x42\xa1\x01a\x41",
	}},
	{"empty map", 0x9d821d2d017b5500, []string{value + "\xc1\x01\x00"}},
	{"empty list", 0x6faca8a82d8d16f0, []string{
		value + "\x45", value + "\xc0\x01\x00", sequence + "\x45", value + "\xe0\x02\x00\x54",
	}},
	{"list", 0x6dc6662b1071db7e, []string{
		value + "\xc0\x05\x02\x54\x01\x54\x02", value + "\xe0\x04\x02\x54\x01\x02",
		value + "\xf0\x00\x00\x00\x0d\x00\x00\x00\x02\x71\x00\x00\x00\x01\x00\x00\x00\x02",
		sequence + "\xc0\x03\x01\x54\x01" + sequence + "\xc0\x03\x01\x54\x02",
	}},
	{"list in another order", 0x62004315fbec3720, []string{value + "\xc0\x05\x02\x54\x02\x54\x01"}},
	{"described", 0x626ad065aec12458, []string{
		value + "\x00\x53\x01\xa1\x01a", value + "\x00\x53\x01\xb1\x00\x00\x00\x01a",
	}},
	{"described otherwise", 0x18e7c0dae24c8eb2, []string{value + "\x00\x53\x02\xa1\x01a"}},
	{"four billion nulls", 0xc6a263364cae5272, []string{value + "\xf0\x00\x00\x00\x05\xff\xff\xff\xff\x40"}},
	{"malformed", 0x0aeaf89e215a4ce9, []string{data + "\xa0\x09abc"}},
}

func TestHashFollowsTheMeaning(t *testing.T) {
	names := map[uint64]string{}
	for _, body := range bodies {
		for _, encoding := range body.encodings {
			if got := Of([]byte(encoding)); got != body.hash {
				t.Errorf("%s: %q has the hash %#016x, want %#016x", body.name, encoding, got, body.hash)
			}
		}
		if other, taken := names[body.hash]; taken {
			t.Errorf("%s has the hash of %s", body.name, other)
		}
		names[body.hash] = body.name
	}
}

func TestHashAllocatesNothing(t *testing.T) {
	for _, body := range bodies {
		encoding := []byte(body.encodings[0])
		if n := testing.AllocsPerRun(10, func() { Of(encoding) }); n != 0 {
			t.Errorf("%s takes %v allocations", body.name, n)
		}
	}
}

// Every node hashes what a client has sent, so a panic would stop the cluster.
func FuzzOf(f *testing.F) {
	for _, body := range bodies {
		for _, encoding := range body.encodings {
			f.Add([]byte(encoding))
		}
	}
	f.Add([]byte(value + strings.Repeat("\x00", 100)))
	f.Fuzz(func(t *testing.T, body []byte) {
		if Of(body) != Of(append([]byte(footer), body...)) {
			t.Error("a footer changes the hash")
		}
	})
}

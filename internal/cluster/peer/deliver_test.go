package peer

import (
	"bytes"
	"errors"
	"reflect"
	"testing"
)

// lastReceived is a Handler that keeps the last message of each kind.
type lastReceived struct {
	raft    []byte
	records Records
	note    Note
	from    uint64
}

func (c *lastReceived) Raft(from uint64, m []byte) { c.raft, c.from = bytes.Clone(m), from }
func (c *lastReceived) Records(from uint64, r Records) {
	r.Data = bytes.Clone(r.Data)
	c.records, c.from = r, from
}

func (c *lastReceived) Note(from uint64, n Note) {
	n.Data = bytes.Clone(n.Data)
	c.note, c.from = n, from
}
func (c *lastReceived) PeerUp(uint64)         {}
func (c *lastReceived) Removed(uint64)        {}
func (c *lastReceived) PeerLost(uint64)       {}
func (c *lastReceived) PeerGone(uint64, bool) {}

// Deliver returns what the Append functions encoded, and detects any changed byte and any truncation.
func TestFramesRoundTripAndDetectCorruption(t *testing.T) {
	records, note := Records{Term: 7, Stream: 1 << 40, Data: []byte("records")}, Note{Kind: NoteClock, Clock: -5, Data: []byte("data")}
	for name, frame := range map[string][]byte{
		"raft":    AppendRaft(nil, text("a raft message")),
		"records": AppendRecords(nil, records),
		"note":    AppendNote(nil, note),
	} {
		var c lastReceived
		if err := Deliver(&c, 3, frame); err != nil || c.from != 3 {
			t.Fatalf("%s: %v, from %d", name, err, c.from)
		}
		switch name {
		case "raft":
			if string(c.raft) != "a raft message" {
				t.Errorf("raft message %q", c.raft)
			}
		case "records":
			if c.records.Term != records.Term || c.records.Stream != records.Stream || string(c.records.Data) != "records" {
				t.Errorf("records %+v", c.records)
			}
		case "note":
			if !reflect.DeepEqual(c.note, note) {
				t.Errorf("note %+v", c.note)
			}
		}
		for i := range frame {
			bad := bytes.Clone(frame)
			bad[i] ^= 0x10
			if err := Deliver(&lastReceived{}, 3, bad); !errors.Is(err, ErrFrame) {
				t.Errorf("%s with another byte %d: %v", name, i, err)
			}
			if err := Deliver(&lastReceived{}, 3, frame[:i]); !errors.Is(err, ErrFrame) {
				t.Errorf("%s cut at %d: %v", name, i, err)
			}
		}
	}
}

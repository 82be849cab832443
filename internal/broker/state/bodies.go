package state

import (
	"bytes"
	"fmt"

	"github.com/cespare/xxhash/v2"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/keys"
)

// This file is the offline check of message bodies. A message's record and its body are stored under separate keys,
// which end in the same location: the incarnation (ID) of the address and the sequence number. A dead letter or a
// copy has no body of its own. It has a body reference instead, under a key of the kind keys.Moved, which names the
// location of the original body.

// maxWrong limits how many faults CheckBodies describes. Further ones are only counted.
const maxWrong = 20

// BodyReport is the result of CheckBodies.
type BodyReport struct {
	// Bodies is the number of stored bodies, and Bytes their total size.
	Bodies, Bytes uint64
	// Orphans counts the bodies that belong to no message. They waste space but are harmless.
	Orphans uint64
	// Wrong describes the first 20 faults, such as a message whose body is missing or has the wrong length.
	// Faults counts all of them.
	Wrong  []string
	Faults uint64
}

func (r *BodyReport) wrong(format string, args ...any) {
	if r.Faults++; r.Faults <= maxWrong {
		r.Wrong = append(r.Wrong, fmt.Sprintf(format, args...))
	}
}

// Cursor yields the keys and values of a range in ascending order. Both are valid only until the next call.
type Cursor func() (key, value []byte, ok bool)

// KeyReader gives offline tools access to the keys of a stored state.
type KeyReader interface {
	// Range returns a cursor over from <= key < to, and a function that closes it. A read error stops the
	// cursor, and end returns that error.
	Range(from, to []byte) (next Cursor, end func() error)
	// Get appends a key's value to dst. ok is false if there is no such key.
	Get(key, dst []byte) (value []byte, ok bool, err error)
}

// CheckBodies verifies that every stored message has a body of the recorded length, and counts the bodies that
// belong to no message. Load cannot do this, because it never reads bodies. The state must not change during
// the check. A non-nil error is a read error; faults are in the report.
//
// It merges the key ranges of messages, body references and bodies, and needs memory only for the bodies that
// dead letters and copies refer to.
func CheckBodies(group uint16, from KeyReader) (r BodyReport, err error) {
	w := bodyWalk{group: group, from: from, out: &r}
	bodyFrom, bodyTo := BodyRange(group)
	messages, end1 := from.Range(keys.Append(nil, group, keys.Message), keys.Append(nil, group, keys.Message+1))
	moved, end2 := from.Range(keys.Append(nil, group, keys.Moved), keys.Append(nil, group, keys.Moved+1))
	bodies, end3 := from.Range(bodyFrom, bodyTo)
	w.moved.next, w.bodies.next = moved, bodies
	err = w.run(messages)
	for _, end := range []func() error{end1, end2, end3} {
		if e := end(); err == nil {
			err = e
		}
	}
	return r, err
}

// mergeCursor is one of the cursors that CheckBodies advances in parallel. location and value belong to its
// current key, and ok is false at the end of the range.
type mergeCursor struct {
	next     Cursor
	started  bool
	ok       bool
	location []byte
	value    []byte
}

func (s *mergeCursor) step() {
	var key []byte
	key, s.value, s.ok = s.next()
	s.started, s.location = true, key[min(len(key), keys.HeaderSize):]
}

// locationSet is a fingerprint of a set of locations. It can only be counted and compared with another set.
type locationSet struct{ count, sum uint64 }

func (p *locationSet) add(location []byte) {
	p.count++
	p.sum += xxhash.Sum64(location) // independent of the order
}

// bodyWalk is the state of one CheckBodies call.
type bodyWalk struct {
	group         uint16
	from          KeyReader
	out           *BodyReport
	moved, bodies mergeCursor
	unmatched     locationSet          // bodies that have no message at their own location
	claimed       locationSet          // those of the unmatched bodies that some message refers to
	claims        map[bodyChunk]uint64 // a bit for each referenced body
	// some body of a queue is shared by copies, so an unclaimed body is reported as a fault and not as an
	// orphan
	copies   bool
	buf, key []byte
}

func (w *bodyWalk) run(messages Cursor) error {
	for key, value, ok := messages(); ok; key, value, ok = messages() {
		location := key[min(len(key), keys.HeaderSize):]
		f := newReader(value)
		record := readMessageRecord(&f)
		size := uint64(record.size & sizeMask)
		// the rest of the record is the message's head, so this leaves the size of the body
		size -= min(size, uint64(f.Len()))
		for !w.moved.started || (w.moved.ok && bytes.Compare(w.moved.location, location) < 0) {
			w.moved.step()
		}
		reference, refers := w.moved.value, w.moved.ok && bytes.Equal(w.moved.location, location)
		if record.body.inc != 0 {
			reference, refers = record.body.append(nil), true
		}
		if refers {
			if err := w.checkReference(location, reference, size); err != nil {
				return err
			}
			continue
		}
		w.skipTo(location)
		switch {
		case !w.bodies.ok || !bytes.Equal(w.bodies.location, location):
			w.out.wrong("%s has no body", describeLocation(location))
		default:
			w.checkLength(location, size, uint64(len(w.bodies.value)))
			w.count()
			w.bodies.step()
		}
	}
	w.skipTo(nil)
	switch {
	case w.unmatched == w.claimed:
	case w.unmatched.count > w.claimed.count && !w.copies:
		w.out.Orphans = w.unmatched.count - w.claimed.count
	default:
		w.out.wrong("dead letters refer to %d bodies, but %d bodies belong to no other message",
			w.claimed.count, w.unmatched.count)
	}
	return nil
}

// skipTo advances to the body at location, or to the end if that is nil. The bodies that it skips have no
// message at their own location.
func (w *bodyWalk) skipTo(location []byte) {
	if !w.bodies.started {
		w.bodies.step()
	}
	for w.bodies.ok && (location == nil || bytes.Compare(w.bodies.location, location) < 0) {
		w.unmatched.add(w.bodies.location)
		w.count()
		w.bodies.step()
	}
}

// count adds the current body to the report's totals.
func (w *bodyWalk) count() {
	w.out.Bodies++
	w.out.Bytes += uint64(len(w.bodies.value))
}

// checkReference checks a message whose body is stored at another location, such as a dead letter.
func (w *bodyWalk) checkReference(location, reference []byte, size uint64) (err error) {
	// A reference is a location and one byte of flags. The lowest bit is set if the body came from a topic.
	if len(reference) != len(location)+1 {
		w.out.wrong("%s has a body reference of %d bytes instead of %d",
			describeLocation(location), len(reference), len(location)+1)
		return nil
	}
	at := reference[:len(location)]
	w.key = append(keys.Append(w.key[:0], w.group, keys.Body), at...)
	var ok bool
	if w.buf, ok, err = w.from.Get(w.key, w.buf[:0]); err != nil {
		return err
	}
	if !ok {
		w.out.wrong("%s has no body: it should be that of %s", describeLocation(location), describeLocation(at))
		return nil
	}
	w.checkLength(location, size, uint64(len(w.buf)))
	before := w.claimed
	err = w.claim(at)
	w.copies = w.copies || (w.claimed == before && reference[len(location)]&1 == 0)
	return err
}

// claim records a reference to a body. Several messages may refer to one body: dead letters from a topic's
// subscriptions, or an operator's copies. The body is added to w.claimed only once, and only if its original
// message is gone.
func (w *bodyWalk) claim(location []byte) error {
	f := newReader(location)
	at, bit := bodyLocation{inc: command.Incarnation(f.BigEndian64()), seq: f.BigEndian64()}.bit()
	if w.claims[at]&bit != 0 {
		return nil
	}
	if w.claims == nil {
		w.claims = make(map[bodyChunk]uint64)
	}
	w.claims[at] |= bit
	w.key = append(keys.Append(w.key[:0], w.group, keys.Message), location...)
	_, exists, err := w.from.Get(w.key, nil)
	if err == nil && !exists {
		w.claimed.add(location)
	}
	return err
}

func (w *bodyWalk) checkLength(location []byte, want, got uint64) {
	if got != want {
		w.out.wrong("%s has a body of %d bytes, and should have %d", describeLocation(location), got, want)
	}
}

// describeLocation describes a message for a fault report.
func describeLocation(location []byte) string {
	f := newReader(location)
	inc, number := command.Incarnation(f.BigEndian64()), f.BigEndian64()
	return fmt.Sprintf("message %d of the queue with the incarnation %d", number, inc)
}

package state

import (
	"encoding/binary"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/seqnum"
	"github.com/oncemq/oncemq/internal/varint"
)

// This file encodes the values of stored records, and load.go decodes them. docs/format/state.md specifies the
// format. Each method appends to dst. A reference to another object is stored as its ID, or as 0 if there is
// none.
//
// An object whose fields change at different rates is stored as two records. encode writes the one that rarely
// changes, and encodeProgress, encodePosition or encodeCredit the other.

func (n *node) encode(dst []byte) []byte {
	dst = putUint(dst, uint64(n.epoch))
	dst = putUint(dst, n.last)
	dst = append(dst, n.nonce[:]...)
	dst = putUint(dst, uint64(n.level))
	dst = putUint(dst, uint64(len(n.reports)))
	for _, r := range n.reports {
		dst = binary.BigEndian.AppendUint64(putUint(dst, r.index), r.sum)
	}
	dst = append(dst, byte(n.disk))
	dst = putUint(dst, n.memory)
	if n.tight || n.executed > 0 || n.copyLimit > 0 {
		dst = putBools(dst, n.tight)
	}
	if n.executed > 0 || n.copyLimit > 0 {
		dst = putUint(dst, n.executed)
	}
	if n.copyLimit > 0 {
		dst = putUint(dst, n.copyLimit)
	}
	return dst
}

func (c *conn) encode(dst []byte) []byte {
	dst = putUint(dst, uint64(c.node))
	dst = putUint(dst, uint64(c.epoch))
	dst = putUint(dst, c.local)
	dst = putString(dst, c.client.key.principal)
	dst = putString(dst, c.client.key.container)
	dst = append(dst, c.nonce[:]...)
	dst = putUint(dst, uint64(c.attempt))
	dst = putBools(dst, c.sole, c.claim != unclaimed, c.protocol != command.ProtocolAMQP, len(c.roles) > 0, c.watches,
		c.name != "")
	if c.claim != unclaimed {
		dst = putString(append(dst, byte(c.claim)), c.identity.container)
	}
	if c.protocol != command.ProtocolAMQP {
		dst = append(dst, byte(c.protocol))
	}
	if len(c.roles) > 0 {
		dst = command.AppendRoles(dst, c.roles)
	}
	if c.name != "" {
		dst = putString(dst, c.name)
	}
	return dst
}

func (s *session) encode(dst []byte) []byte {
	dst = putBools(dst, s.rollBackOnLoss, s.token, s.ended)
	dst = putString(dst, s.principal)
	if s.token {
		return dst
	}
	dst = putString(dst, s.client.key.container)
	dst = append(dst, s.processNonce[:]...)
	dst = append(dst, s.openNonce[:]...)
	var conn uint64
	if s.conn != nil {
		conn = uint64(s.conn.id)
	}
	dst = putUint(dst, conn)
	return putInt(dst, s.graceUntil)
}

func (s *session) encodeProgress(dst []byte) []byte {
	dst = putInt(dst, s.retainUntil)
	dst = putUint(dst, s.last)
	dst = putUint(dst, s.knownThrough)
	dst = putUint(dst, uint64(len(s.unknown)))
	// The numbers ascend, and are stored as differences.
	var before uint64
	for _, n := range s.unknown {
		dst = putUint(dst, n-before)
		before = n
	}
	return dst
}

func (s *stream) encode(dst []byte) []byte {
	dst = append(dst, s.session.id[:]...)
	dst = putUint(dst, s.last)
	return putString(dst, s.name)
}

func (x *sender) encode(dst []byte) []byte {
	var stream, inc uint64
	if x.stream != nil {
		stream = x.stream.id
	}
	if x.address != nil {
		inc = uint64(x.address.inc)
	}
	return putUint(putUint(dst, stream), inc)
}

func (r *results) encode(dst []byte) []byte {
	return putString(append(dst, r.session.id[:]...), r.name)
}

func (a *address) encode(dst []byte) []byte {
	recorded := a.gapEnd != 0 || a.deletedIn != 0
	dst = putBools(dst, a.deleting, a.topic, a.temporary != nil, a.creator != nil, a.isSchedule, recorded,
		a.history != nil)
	dst = putString(dst, a.name)
	if recorded {
		dst = putUint(putInt(dst, a.gapEnd), a.deletedIn)
	}
	if a.history != nil {
		dst = a.history.succession.encode(dst)
	}
	if a.creator != nil {
		dst = putString(dst, a.creator.name)
	}
	if t := a.temporary; t != nil {
		var owner uint64
		if t.owner != nil {
			owner = uint64(t.owner.id)
		}
		dst = append(putUint(putUint(dst, owner), uint64(t.creatorLink)), byte(t.lifetime))
		if t.absent != nil {
			dst = t.absent.encode(dst)
		}
	}
	return dst
}

// encodePosition stores each priority's code and next counter, and then the cursors of a.queue.
func (a *address) encodePosition(dst []byte) []byte {
	s := a.queue
	dst = putUint(dst, uint64(len(a.nextSeq)))
	for _, next := range a.nextSeq {
		dst = putUint(append(dst, byte(next>>seqnum.CounterBits)), next&seqnum.CounterMask)
	}
	return s.encodePosition(dst)
}

// encodePosition stores sequence numbers without their priority codes, which the address's record has.
func (s *subscription) encodePosition(dst []byte) []byte {
	if s.deleting {
		dst = putUint(dst, s.remaining)
	} else {
		dst = putUint(dst, s.lastLink)
	}
	dst = putUint(dst, uint64(s.heldUpUntil)<<32|uint64(s.purgeGen))
	for _, pr := range s.priorities {
		for _, n := range [...]uint64{pr.cursor, pr.purgeFrom | pr.purgedGaps, pr.purgeTo} {
			dst = putUint(dst, n&seqnum.CounterMask)
		}
		dst = putUint(dst, pr.taken)
	}
	if gs := s.groups; gs != nil {
		dst = putUint(dst, gs.lastAssignment)
		for i := range s.priorities {
			dst = putUint(dst, max(gs.scan[i], s.priorities[i].cursor)&seqnum.CounterMask)
		}
	}
	var share retryShare
	if s.retries != nil {
		share = s.retries.share
	}
	if share != (retryShare{}) || s.turns() != nil {
		dst = putUint(dst, share.encode())
	}
	if t := s.turns(); t != nil {
		dst = putBools(putUint(dst, uint64(t.last)), t.roundNext, t.unfinished)
		for i := range t.priorities {
			dst = putUint(dst, t.priorities[i].end&seqnum.CounterMask)
		}
	}
	return dst
}

func (s *subscription) encode(dst []byte) []byte {
	dst = putUint(dst, uint64(s.address.inc))
	dst = putBools(dst, s.deleting, s.ending, s.options.Durable, s.options.Shared, s.options.Global, s.options.NoLocal,
		s.pinnedBy != nil, s.filter.sourceText() != "")
	dst = putString(dst, s.options.Name)
	dst = putString(dst, s.key.principal)
	dst = putString(dst, s.key.container)
	if s.pinnedBy != nil {
		dst = putBools(putUint(dst, uint64(s.pinnedBy.id)), s.pinUntilClose)
	}
	if s.filter.sourceText() != "" {
		dst = putString(dst, s.filter.sourceText())
	}
	if s.implicitSince != 0 {
		return putUint(append(dst, implicitMark), s.implicitSince)
	}
	if s.declared {
		dst = putUint(append(dst, implicitMark), 0)
	}
	return append(dst, s.filter.bytes()...)
}

// storedHandlersShift is where link.handlers is in the byte of its return rule.
const storedHandlersShift = 4

func (l *link) encode(dst []byte) []byte {
	dst = putUint(dst, uint64(l.sub.address.inc))
	if l.sub.ofTopic() {
		dst = putUint(dst, l.sub.id)
	} else {
		dst = putUint(dst, 0)
	}
	var conn uint64
	if l.conn != nil {
		conn = uint64(l.conn.id)
	}
	dst = putUint(dst, conn)
	dst = putUint(dst, uint64(l.number))
	// A link can belong to a session although a newer link has taken its name there.
	named := l.session != nil && l.session.links[l.name] == l
	dst = putBools(dst, l.presettled, l.ended, l.failureCounted, l.session != nil, named, l.filter != nil, l.shares,
		l.lastConsumer != nil)
	dst = append(dst, byte(l.graceRule), byte(l.returnRule)|byte(l.handlers)<<storedHandlersShift)
	if l.session != nil {
		dst = append(dst, l.session.id[:]...)
	}
	dst = putString(dst, l.name)
	if by := l.lastConsumer; by != nil {
		dst = putString(putString(dst, by.principal), by.container)
	}
	if l.filter != nil {
		dst = append(dst, l.filter.encoded...)
	}
	return dst
}

func (l *link) encodeCredit(dst []byte) []byte {
	dst = putUint(dst, uint64(l.credit))
	dst = putUint(dst, l.byteCredit)
	dst = putUint(dst, l.dispatched)
	dst = putUint(dst, l.announced)
	dst = putInt(dst, l.settleBy)
	if l.filter != nil {
		for _, scan := range l.filter.scan {
			dst = putUint(dst, scan&seqnum.CounterMask)
		}
		dst = putSpans(dst, l.filter.again)
		if len(l.filter.retries) > 0 {
			dst = putSpans(dst, seqnum.Spans{{}})
			dst = putSpans(dst, l.filter.retries)
		}
	}
	return dst
}

// putSpans stores each bound as its distance from the previous one. The spans must come last in their record, or
// be followed by an empty one.
func putSpans(dst []byte, spans seqnum.Spans) []byte {
	last := uint64(0)
	for _, x := range spans {
		dst = putUint(putUint(dst, x.From-last), x.To-x.From)
		last = x.To
	}
	return dst
}

func readSpans(v *varint.Reader) (spans seqnum.Spans) {
	for last := uint64(0); v.Len() > 0 && v.Err() == nil; {
		from := last + v.Uint()
		last = from + v.Uint()
		if last == from {
			break
		}
		spans = append(spans, seqnum.Span{From: from, To: last})
	}
	return spans
}

func putUint(dst []byte, v uint64) []byte { return binary.AppendUvarint(dst, v) }
func putInt(dst []byte, v int64) []byte   { return binary.AppendVarint(dst, v) }

func putString[T string | []byte](dst []byte, v T) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(v))), v...)
}

// putBools packs up to eight flags into one byte, the first into the lowest bit.
func putBools(dst []byte, flags ...bool) []byte {
	var b byte
	for i, f := range flags {
		if f {
			b |= 1 << i
		}
	}
	return append(dst, b)
}

// readBools reads the byte that putBools has written.
func readBools(v *varint.Reader, flags ...*bool) {
	b := v.Byte()
	for i, f := range flags {
		*f = b&(1<<i) != 0
	}
}

// newReader returns a reader of a stored key or value. Its errors wrap ErrState.
func newReader(b []byte) varint.Reader { return varint.NewReader(b, ErrState) }

// readID reads a 16-byte ID, nonce or hash.
func readID(r *varint.Reader) (id [16]byte) {
	r.Fill(id[:])
	return id
}

package state

import (
	"cmp"
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/keys"
	"github.com/oncemq/oncemq/internal/broker/state/timers"
	"github.com/oncemq/oncemq/internal/varint"
)

// There are two ways to recognise a message that a client resends after a failover. On a numbered link, the client
// numbers its sends, and a stream remembers their results. For clients that cannot do that, a resend window
// remembers the latest message-ids (senders_resend.go). The mark methods queue an object to be written to disk at
// the end of the log entry.

// senderTable executes sends outside transactions. It also holds the records that make a resend harmless: the
// streams of numbered links, and the resend windows.
type senderTable struct {
	writer      *writer
	entry       *entry
	cluster     *clusterState
	totals      *totals
	access      *accessControl
	clients     *clientTable
	bridges     *bridgeTable
	addresses   *addressTable
	temporaries *temporaryTable
	duplicates  *duplicateTable
	admission   *admission

	streams map[uint64]*stream
	windows map[uint64]*window
	// lost windows, which have no attached link, ordered by when they are forgotten
	lost    timers.Heap[*window]
	lostOf  map[string]*timers.Heap[*window] // the same, for each user
	maxLost int                              // limit on the number of lost windows of one user

	dirty dirtySenders
}

// dirtySenders lists what the current entry has changed in senderTable, for flush to write.
type dirtySenders struct {
	streams  []*stream
	refusals []refusalRef
	senders  []*sender
	windows  []*window
	ids      []*window // windows with IDs that must be written
}

// stream remembers the send numbers of one sender link of a session. A client that resends after a failover gets
// the original result for each number, and no message is stored twice (rule C9 in internal/rules.md). A
// stream outlives its links and connections.
type stream struct {
	persistence
	id      uint64 // log position of the command that created it
	session *session
	sender  *sender       // the link that uses it, or nil
	name    string        // name of the link
	last    uint64        // highest send number that has arrived
	refused []refusedSend // sorted by number; all other numbers up to last count as accepted
}

type refusedSend struct {
	number  uint64
	before  uint64 // how many numbers directly below it share the refusal
	refusal *command.Refusal
	stored  bool
}

// maxRefused limits the refusals that a stream keeps; above it, the oldest is forgotten. That is safe because a
// client never has more sends unsettled (docs/reference/amqp-extensions.md).
const maxRefused = 10_000

// maxStreams limits the numbered links of a session, whether they are attached or not.
const maxStreams = 4096

// sender is a sender link that is numbered, or attached to a temporary address, or both. Other sender links
// have no such record.
type sender struct {
	persistence
	conn    *conn
	number  uint32
	stream  *stream  // nil if the link is not numbered
	address *address // the temporary address that it is attached to, or nil
}

// find returns the index of a number in s.refused, or where it would be inserted, and whether it is there.
func (s *stream) find(number uint64) (int, bool) {
	return slices.BinarySearchFunc(s.refused, number,
		func(r refusedSend, n uint64) int { return cmp.Compare(r.number, n) })
}

// outcome returns the original result of send number n. If that send has not arrived, the result has neither
// Stored nor Refusal set.
func (s *stream) outcome(n uint64) command.SendOutcome {
	o := command.SendOutcome{Number: n}
	if at, _ := s.find(n); at < len(s.refused) && s.refused[at].number-n <= s.refused[at].before {
		o.Refusal = s.refused[at].refusal
	} else {
		o.Stored = n <= s.last
	}
	return o
}

// joinConn lists a new or loaded sender on its connection, and as the link of its stream.
func (x *sender) joinConn() {
	x.conn.senders[x.number] = x
	if x.stream != nil {
		x.stream.sender = x
	}
}

// numberedSenders returns the links that use the streams of s, sorted by number.
func (s *session) numberedSenders() (all []*sender) {
	for _, name := range sortedKeys(s.streams) {
		if x := s.streams[name].sender; x != nil {
			all = append(all, x)
		}
	}
	slices.SortFunc(all, compareSenders)
	return all
}

func (sn *senderTable) dropSender(c *conn, s *sender) {
	if s.stream != nil {
		s.stream.sender = nil
	}
	sn.temporaries.removeSender(s)
	delete(c.senders, s.number)
	s.gone = true
	sn.markSender(s)
}

// dropStream deletes a stream, with its refusals and any sender link that uses it.
func (sn *senderTable) dropStream(st *stream) {
	if s := st.sender; s != nil {
		sn.dropSender(s.conn, s)
	}
	delete(st.session.streams, st.name)
	delete(sn.streams, st.id)
	if len(st.refused) < manyKeys {
		for len(st.refused) > 0 {
			sn.forgetRefusal(st, len(st.refused)-1)
			sn.entry.steps++
		}
	} else {
		sn.writer.deleteUnder(keys.Refusal, st.id)
		sn.totals.recordBytes -= refusalCost * uint64(len(st.refused))
	}
	st.gone = true
	sn.markStream(st)
	sn.entry.steps++
}

// refuseSend records the refusal of a numbered send. It is kept until the client reports that it has the answer
// (command.SendForget).
func (sn *senderTable) refuseSend(st *stream, r refusedSend) {
	if len(st.refused) >= maxRefused {
		sn.forgetRefusal(st, 0)
	}
	at, found := st.find(r.number)
	if found {
		return
	}
	st.refused = slices.Insert(st.refused, at, r)
	sn.totals.recordBytes += refusalCost
	sn.dirty.refusals = append(sn.dirty.refusals, refusalRef{st, r.number})
}

func (sn *senderTable) forgetRefusal(st *stream, at int) {
	if st.refused[at].stored {
		sn.writer.deleteNumbered(keys.Refusal, st.id, st.refused[at].number)
	}
	st.refused = slices.Delete(st.refused, at, at+1)
	sn.totals.recordBytes -= refusalCost
}

func (sn *senderTable) changeSendForget(c *command.SendForget, p *plan) {
	st := p.sender.stream
	for _, n := range c.Numbers {
		if at, found := st.find(n); found {
			sn.forgetRefusal(st, at)
			sn.entry.steps++
		}
	}
}

func (sn *senderTable) changeSendSkip(c *command.SendSkip, p *plan) {
	st := p.sender.stream
	sn.refuseSend(st, refusedSend{
		number: c.Through, before: c.Through - st.last - 1,
		refusal: refusal(command.CondForced, "the message was not stored, because a later one overtook it in a failover"),
	})
	st.last = c.Through
	sn.markStream(st)
}

// sender loads a record that belongs to a sender link.
func (m *loader) sender(kind byte, k, v *varint.Reader) error {
	if kind == keys.Window || kind == keys.StoredID {
		return m.window(kind, k, v)
	}
	return m.stream(kind, k, v)
}

func (m *loader) stream(kind byte, k, v *varint.Reader) error {
	switch id := k.BigEndian64(); kind {
	case keys.Stream:
		s := m.sessions.byID[readID(v)]
		if s == nil {
			return missing("the session")
		}
		st := &stream{persistence: persistence{stored: true}, id: id, session: s, last: v.Uint(), name: v.Text()}
		s.streams[st.name], m.senders.streams[id] = st, st
	case keys.Refusal:
		st := m.senders.streams[id]
		if st == nil {
			return missing("the sender link")
		}
		r := refusedSend{
			number: k.BigEndian64(), refusal: &command.Refusal{Condition: v.Text(), Description: v.Text()}, stored: true,
		}
		if v.Len() > 0 {
			r.before = v.Uint()
		}
		st.refused = append(st.refused, r)
		m.totals.recordBytes += refusalCost
	case keys.Sender:
		return m.senderLink(command.ConnID(id), k, v)
	}
	return nil
}

// addStream creates the stream of a session's numbered link.
func (sn *senderTable) addStream(id uint64, s *session, name string) *stream {
	st := &stream{id: id, session: s, name: name}
	sn.streams[id] = st
	s.streams[name] = st
	sn.markStream(st)
	return st
}

type refusalRef struct {
	stream *stream
	number uint64
}

func (sn *senderTable) markStream(s *stream) { markDirty(&sn.dirty.streams, s, &s.persistence) }

func (sn *senderTable) markSender(s *sender) { markDirty(&sn.dirty.senders, s, &s.persistence) }

func (sn *senderTable) flushStreams() {
	d := &sn.dirty
	for _, s := range d.streams {
		sn.writer.write(&s.persistence, sn.writer.idKey(keys.Stream, s.id), s.encode)
	}
	for _, r := range d.refusals {
		at, found := r.stream.find(r.number)
		if !found || r.stream.gone {
			continue
		}
		f := &r.stream.refused[at]
		f.stored = true
		sn.writer.valueBuf = putString(putString(sn.writer.valueBuf[:0], f.refusal.Condition), f.refusal.Description)
		if f.before > 0 {
			sn.writer.valueBuf = putUint(sn.writer.valueBuf, f.before)
		}
		sn.writer.keyBuf = keys.AppendNumbered(sn.writer.keyBuf[:0], sn.writer.group, keys.Refusal, r.stream.id, r.number)
		sn.writer.put(sn.writer.keyBuf, sn.writer.valueBuf)
	}
	for _, s := range d.senders {
		sn.writer.write(&s.persistence,
			keys.AppendSender(sn.writer.keyBuf[:0], sn.writer.group, uint64(s.conn.id), s.number), s.encode)
	}
	d.streams = resetList(d.streams)
	d.refusals = resetList(d.refusals)
	d.senders = resetList(d.senders)
}

// dropTemporary detaches a deleted temporary address from its owner and its sender links. It does nothing for
// any other address. It sends the end of a link to its connection only if notify returns true.
func (sn *senderTable) dropTemporary(a *address, notify func(c *conn, link uint32) bool) {
	t := a.temporary
	if t == nil {
		return
	}
	sn.temporaries.forget(a)
	for _, x := range t.senders {
		if notify(x.conn, x.number) {
			sn.entry.emitDeleted(x.conn, x.number, a)
		}
		x.address = nil
		if x.stream == nil {
			sn.dropSender(x.conn, x)
		} else {
			sn.markSender(x)
		}
		sn.entry.steps++
	}
}

func (m *loader) senderLink(id command.ConnID, k, v *varint.Reader) error {
	s := &sender{persistence: persistence{stored: true}, conn: m.clients.conns[id], number: k.BigEndian32()}
	stream, inc := v.Uint(), command.Incarnation(v.Uint())
	if stream != 0 {
		s.stream = m.senders.streams[stream]
	}
	if s.conn == nil || (stream != 0 && s.stream == nil) {
		return missing("the connection or sender link")
	}
	s.joinConn()
	if inc != 0 {
		// Addresses are loaded later, and loader.temporary then attaches the link.
		m.awaiting[inc] = append(m.awaiting[inc], s)
	}
	return nil
}

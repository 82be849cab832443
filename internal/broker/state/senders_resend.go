package state

import (
	"crypto/sha256"
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/keys"
	"github.com/oncemq/oncemq/internal/broker/state/timers"
	msgcodec "github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/varint"
)

// An attachment is one period in which a sender link is attached to a connection. A resend window that has no
// attachment is called lost. Steady time is wall-clock time without the jumps caused by an operator who sets the
// clock. A log position is an entry's index combined with a command's position in that entry. The mark methods
// queue an object to be written to disk at the end of the log entry.

// window is the resend window of one sender link: the message-ids that were most recently stored over it (rule C9
// in internal/rules.md). After a lost connection, Qpid JMS attaches the link again and resends its unanswered
// messages. A message whose ID is in the window from an earlier attachment is accepted, but not stored again.
//
// A window is identified by user, container ID, link name and address. It is created with the first attachment,
// and kept for a day after the last one is lost. It is deleted at once if the client closes the link, its
// session or its connection, because the client will then not resend.
type window struct {
	persistence
	id     uint64 // log position of its first attachment
	client *client
	key    windowKey
	// attached lists the current attachments, sorted by ID. There is at most one, unless a client has several
	// connections with the same container ID.
	attached []*attachment
	// until is the steady time at which the window is forgotten, or 0 while it is attached.
	until int64
	timer [2]int // its index + 1 in senderTable.lost and in its user's heap in senderTable.lostOf
	ids   []storedID
	next  uint64 // number of IDs ever stored; ids is a ring buffer, and the next slot is next % windowSize
	// unwritten has a bit for each slot of ids that must be written to disk, and onDisk a bit for each slot
	// that already has a key there.
	unwritten, onDisk uint64
	listed            bool   // is in dirty.ids
	leftoverBytes     uint64 // what it adds to its user's leftovers
}

// windowKey identifies a window within its client.
type windowKey struct{ link, address string }

// attachment is one attachment of a window's link to a connection.
type attachment struct {
	window *window
	conn   *conn
	number uint32 // the link's number on conn
	id     uint64 // log position of the attach
}

// storedID is the message-id of a stored message.
type storedID struct {
	hash       idHash
	attachment uint64 // ID of the attachment on which it arrived
}

// idHash is the first 16 bytes of the SHA-256 of a message-id or a duplicate ID. Collisions are infeasible to
// find.
type idHash [16]byte

// windowSize is the number of IDs in a window. maxUserLost limits the lost windows of one user; above it, the
// window that was lost first is deleted.
const (
	windowSize  = 64
	maxUserLost = 10_000
)

func (w *window) HeapKey(int) int64         { return w.until }
func (w *window) Before(other *window) bool { return w.id < other.id }
func (w *window) HeapIndex(which int) *int  { return &w.timer[which] }

// has reports whether the window has an ID from any attachment other than the given one. A client never resends
// within one attachment, so a repeated ID there is deliberate.
func (w *window) has(hash idHash, attachment uint64) bool {
	for i := range w.ids {
		if w.ids[i].attachment != attachment && w.ids[i].hash == hash {
			return true
		}
	}
	return false
}

// messageID returns a message's encoded message-id, or nil if it has none.
func messageID(message []byte) []byte {
	head := msgcodec.SplitHead(message)
	return head.MessageID()
}

// resent reports whether a send repeats one that was stored over an earlier attachment of its link. If the link
// has a window, it leaves the attachment and the ID's hash in p for remember.
func (sn *senderTable) resent(c *command.Send, p *plan) bool {
	a := p.conn.attached[c.Link]
	if a == nil || c.Number != 0 {
		return false
	}
	id := messageID(c.Message)
	if id == nil {
		return false
	}
	sum := sha256.Sum256(id)
	p.attachment, p.idHash = a, idHash(sum[:])
	return a.window.has(p.idHash, a.id)
}

// remember adds a message's ID to its link's window, if the link has one. It must be called in the log entry
// that stores the message, so that a crash cannot keep one without the other. kept is the result of storeSend.
func (sn *senderTable) remember(p *plan, kept bool) {
	if p.attachment == nil {
		return
	}
	keptElsewhere := kept && sn.cluster.has(command.ResendsCoverAllReceivers)
	if p.address.topic && p.address.liveSubs == 0 && !keptElsewhere {
		return // a topic without subscriptions stores nothing
	}
	w := p.attachment.window
	at := w.next % windowSize
	if at == uint64(len(w.ids)) {
		w.ids = append(w.ids, storedID{})
		sn.totals.recordBytes += storedIDCost
	}
	w.ids[at] = storedID{hash: p.idHash, attachment: p.attachment.id}
	w.next++
	w.unwritten |= 1 << at
	if !w.listed {
		w.listed = true
		sn.dirty.ids = append(sn.dirty.ids, w)
	}
}

// attachWindow attaches a link to its window, which it creates if necessary. It reports whether the window has
// IDs from earlier attachments.
func (sn *senderTable) attachWindow(c *conn, number uint32, name, address string) bool {
	id := command.IndexPosition(sn.entry.index, sn.entry.position)
	key := windowKey{name, address}
	w := c.client.windows[key]
	if w == nil {
		w = &window{id: id, client: c.client, key: key}
		sn.addWindow(w)
	}
	for _, a := range slices.Clone(w.attached) {
		if a.conn == c { // the new link replaces one with the same name on the same connection
			sn.detachWindow(a)
		}
	}
	sn.setLost(w, 0)
	w.attach(&attachment{window: w, conn: c, number: number, id: id})
	sn.markWindow(w)
	sn.entry.steps++
	return len(w.ids) > 0
}

// addWindow registers a new or loaded window.
func (sn *senderTable) addWindow(w *window) {
	if w.client.windows == nil {
		w.client.windows = make(map[windowKey]*window)
	}
	w.client.windows[w.key] = w
	sn.windows[w.id] = w
}

// attach adds an attachment, which must be the newest.
func (w *window) attach(a *attachment) {
	if a.conn.attached == nil {
		a.conn.attached = make(map[uint32]*attachment)
	}
	a.conn.attached[a.number] = a
	w.attached = append(w.attached, a) // stays sorted, because IDs rise
}

// detachWindow removes an attachment from its window. If that was the last one, the caller must attach, drop or
// retain the window.
func (sn *senderTable) detachWindow(a *attachment) {
	w := a.window
	delete(a.conn.attached, a.number)
	w.attached = slices.DeleteFunc(w.attached, func(x *attachment) bool { return x == a })
	sn.markWindow(w)
	sn.entry.steps++
}

// endAttachment removes an attachment. If it was the last one, the window is deleted if the link was closed or
// the window is empty. Otherwise the window waits for the next attachment.
func (sn *senderTable) endAttachment(a *attachment, closed bool) {
	w := a.window
	sn.detachWindow(a)
	switch {
	case len(w.attached) > 0:
	case closed || len(w.ids) == 0:
		sn.dropWindow(w)
	default:
		sn.setLost(w, sn.cluster.wall.steady()+retention)
	}
}

// endAttachments calls endAttachment for each attachment of a connection.
func (sn *senderTable) endAttachments(c *conn, closed bool) {
	for _, number := range sortedKeys(c.attached) {
		sn.endAttachment(c.attached[number], closed)
	}
}

// setLost sets the steady time at which a window is forgotten; 0 means that it is attached. If the user now has
// too many lost windows, it deletes the oldest.
func (sn *senderTable) setLost(w *window, until int64) {
	if w.until == until {
		return
	}
	w.until = until
	sn.reindexLost(w)
	sn.markWindow(w)
	if userLost := sn.lostOf[w.client.key.principal]; userLost != nil && len(userLost.Items) > sn.maxLost {
		sn.dropWindow(userLost.Items[0])
	}
}

// reindexLost updates a window's position in the global and the per-user heap of lost windows, and what it adds to
// its user's leftovers.
func (sn *senderTable) reindexLost(w *window) {
	sn.lost.Update(w, w.gone)
	user := w.client.key.principal
	var bytes uint64
	if w.until != 0 && !w.gone {
		bytes = windowCost + storedIDCost*uint64(len(w.ids))
	}
	sn.totals.leftovers.count(user, &w.leftoverBytes, bytes)
	userLost := sn.lostOf[user]
	if userLost == nil {
		userLost = &timers.Heap[*window]{Which: 1}
		sn.lostOf[user] = userLost
	}
	userLost.Update(w, w.gone)
	if len(userLost.Items) == 0 {
		delete(sn.lostOf, user)
	}
}

// dropWindow deletes a window that has no attachments.
func (sn *senderTable) dropWindow(w *window) {
	w.gone = true
	sn.reindexLost(w)
	delete(w.client.windows, w.key)
	delete(sn.windows, w.id)
	sn.clients.releaseClient(w.client)
	sn.totals.recordBytes -= storedIDCost * uint64(len(w.ids))
	for at := range w.ids {
		if w.onDisk&(1<<at) != 0 {
			sn.writer.deletions.keys = keys.AppendStoredID(sn.writer.deletions.keys, sn.writer.group, w.id, at)
			sn.writer.finishDeletion()
			sn.entry.steps++
		}
	}
	sn.markWindow(w)
	sn.entry.steps++
}

// forgetLost deletes the windows whose retention has ended, earliest first, until entry.steps reaches limit.
func (sn *senderTable) forgetLost(limit int) {
	for sn.lost.Next() <= sn.cluster.wall.steady() && sn.entry.steps < limit {
		sn.dropWindow(sn.lost.Items[0])
	}
}

func (sn *senderTable) markWindow(w *window) { markDirty(&sn.dirty.windows, w, &w.persistence) }

func (w *window) encode(dst []byte) []byte {
	dst = putString(putString(dst, w.client.key.principal), w.client.key.container)
	dst = putString(putString(dst, w.key.link), w.key.address)
	dst = putInt(dst, w.until)
	dst = putUint(dst, uint64(len(w.attached)))
	for _, a := range w.attached {
		dst = putUint(dst, uint64(a.conn.id))
		dst = putUint(dst, uint64(a.number))
		dst = putUint(dst, a.id)
	}
	return dst
}

// flushWindows writes the changed windows and the new IDs.
func (sn *senderTable) flushWindows() {
	d := &sn.dirty
	for _, w := range d.windows {
		sn.writer.write(&w.persistence, sn.writer.idKey(keys.Window, w.id), w.encode)
	}
	for _, w := range d.ids {
		w.listed = false
		for at := 0; at < len(w.ids) && !w.gone; at++ {
			bit := uint64(1) << at
			if w.unwritten&bit == 0 {
				continue
			}
			// IDs are numbered in order of arrival. This one has the highest number below w.next that maps to
			// its slot.
			number := w.next - 1 - (w.next-1-uint64(at))%windowSize
			sn.writer.valueBuf = append(putUint(sn.writer.valueBuf[:0], number), w.ids[at].hash[:]...)
			sn.writer.valueBuf = putUint(sn.writer.valueBuf, w.ids[at].attachment)
			sn.writer.keyBuf = keys.AppendStoredID(sn.writer.keyBuf[:0], sn.writer.group, w.id, at)
			sn.writer.save(w.onDisk&bit != 0, sn.writer.keyBuf, sn.writer.valueBuf)
		}
		w.onDisk |= w.unwritten
		w.unwritten = 0
	}
	d.windows, d.ids = resetList(d.windows), resetList(d.ids)
}

func (m *loader) window(kind byte, k, v *varint.Reader) error {
	id := k.BigEndian64()
	if kind == keys.StoredID {
		w := m.senders.windows[id]
		if w == nil {
			return missing("the resend window")
		}
		at := k.Byte()
		if int(at) != len(w.ids) {
			return missing("the preceding message-id")
		}
		w.next = max(w.next, v.Uint()+1)
		w.ids = append(w.ids, storedID{hash: readID(v), attachment: v.Uint()})
		w.onDisk |= 1 << at
		m.totals.recordBytes += storedIDCost
		m.senders.reindexLost(w)
		return nil
	}
	w := &window{persistence: persistence{stored: true}, id: id}
	w.client = m.clients.client(clientKey{v.Text(), v.Text()})
	w.key = windowKey{v.Text(), v.Text()}
	w.until = v.Int()
	for range min(v.Uint(), uint64(v.Len())) {
		a := &attachment{window: w, conn: m.clients.conns[command.ConnID(v.Uint())], number: uint32(v.Uint()), id: v.Uint()}
		if a.conn == nil {
			return missing("the connection")
		}
		w.attach(a)
	}
	m.senders.addWindow(w)
	m.senders.reindexLost(w)
	return nil
}

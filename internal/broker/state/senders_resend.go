package state

import (
	"crypto/sha256"
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
	msgcodec "github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/testkit/mutant"
)

// window is the resend window of one sender link (C9, the third kind): the message-ids that were stored over it last.
// Qpid JMS says a send again by itself, under its message-id, over a link that it has attached anew behind a lost
// connection; what the window has from before that attachment is accepted and not stored a second time. It belongs to
// (principal, container-id, link name, address), is made by the link's first attachment, and lives while there is one;
// behind the loss of the last one for a day. A link that is closed, alone or with its session or connection, is never
// attached again: its window goes.
type window struct {
	object
	id     uint64 // entry index and place of its first attachment
	client *client
	key    windowKey
	// attached are the living attachments, by id: one, but for clients that hold several connections under one
	// container-id.
	attached []*attachment
	// until is when it is forgotten, in civil time; 0 while it is attached.
	until int64
	timer [2]int // places in senderTable.lost and in its user's, from 1
	ids   []storedID
	next  uint64 // how many ids it ever had: the next one's place is next % windowSize
	// fresh are the places to be written, onDisk those that have a key, as bits.
	fresh, onDisk uint64
	listed        bool // in dirty.ids
}

// windowKey is a window's within its client.
type windowKey struct{ link, address string }

// attachment is one attachment of a window's link to a connection.
type attachment struct {
	window *window
	conn   *conn
	number uint32 // of the link on it
	id     uint64 // entry index and place
}

// storedID is the message-id of a message that was stored.
type storedID struct {
	sum  idSum
	over uint64 // the attachment that it came over
}

// idSum stands for a message-id, exactly as it was encoded: two that differ have no sum in common that anybody could
// find.
type idSum [16]byte

// Bounds: the ids of a window, and the windows of lost connections of one user; of more the one that was lost first
// goes.
const (
	windowSize  = 64
	maxUserLost = 10_000
)

func (w *window) moment(int) int64          { return w.until }
func (w *window) before(other *window) bool { return w.id < other.id }
func (w *window) place(which int) *int      { return &w.timer[which] }

// has says whether the window knows an id from other attachments than the named one: within an attachment a client says
// nothing again, and what it sends twice it means twice.
func (w *window) has(sum idSum, over uint64) bool {
	for i := range w.ids {
		if w.ids[i].over != over && w.ids[i].sum == sum {
			return true
		}
	}
	return false
}

// messageID is a message's message-id as it is encoded, nil where it has none.
func messageID(message []byte) []byte {
	head := msgcodec.SplitHead(message)
	return head.MessageID()
}

// resent says whether a send repeats one that was stored over an earlier attachment of its link. If not, the plan knows
// what is to be remembered once it is stored.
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
	p.attachment, p.idHash = a, idSum(sum[:])
	return a.window.has(p.idHash, a.id) && !mutant.On(mutant.ResendStored)
}

// remember notes the id of a message that is stored in the same step.
func (sn *senderTable) remember(p *plan) {
	if p.attachment == nil || p.address.topic && p.address.living == 0 { // nobody subscribes, and nothing is stored
		return
	}
	w := p.attachment.window
	at := w.next % windowSize
	if at == uint64(len(w.ids)) {
		w.ids = append(w.ids, storedID{})
		sn.totals.kept += storedIDCost
	}
	w.ids[at] = storedID{sum: p.idHash, over: p.attachment.id}
	w.next++
	w.fresh |= 1 << at
	if !w.listed {
		w.listed = true
		sn.dirty.ids = append(sn.dirty.ids, w)
	}
}

// attachWindow attaches a link to its window, which is made where there is none, and says whether it has ids of earlier
// attachments.
func (sn *senderTable) attachWindow(c *conn, number uint32, name, address string) bool {
	id := command.IndexPlace(sn.entry.index, sn.entry.position)
	key := windowKey{name, address}
	w := c.client.windows[key]
	if w == nil {
		w = &window{id: id, client: c.client, key: key}
		sn.addWindow(w)
	}
	for _, a := range slices.Clone(w.attached) {
		if a.conn == c { // a link of the same name on the same connection takes its place
			sn.detachWindow(a)
		}
	}
	sn.setLost(w, 0)
	w.attach(&attachment{window: w, conn: c, number: number, id: id})
	sn.markWindow(w)
	sn.entry.steps++
	return len(w.ids) > 0
}

// addWindow puts a new or loaded window into the tables.
func (sn *senderTable) addWindow(w *window) {
	if w.client.windows == nil {
		w.client.windows = make(map[windowKey]*window)
	}
	w.client.windows[w.key] = w
	sn.windows[w.id] = w
}

// attach adds the newest attachment.
func (w *window) attach(a *attachment) {
	if a.conn.attached == nil {
		a.conn.attached = make(map[uint32]*attachment)
	}
	a.conn.attached[a.number] = a
	w.attached = append(w.attached, a) // ids rise
}

// detachWindow ends an attachment, and nothing else.
func (sn *senderTable) detachWindow(a *attachment) {
	w := a.window
	delete(a.conn.attached, a.number)
	w.attached = slices.DeleteFunc(w.attached, func(x *attachment) bool { return x == a })
	sn.markWindow(w)
	sn.entry.steps++
}

// endAttachment ends an attachment. Where the link is closed, and nobody else has it, its window goes; else it waits
// for the next attachment.
func (sn *senderTable) endAttachment(a *attachment, closed bool) {
	w := a.window
	sn.detachWindow(a)
	switch {
	case len(w.attached) > 0:
	case closed || len(w.ids) == 0:
		sn.dropWindow(w)
	default:
		sn.setLost(w, sn.cluster.civil.kept()+retention)
	}
}

// endAttachments ends those of a connection.
func (sn *senderTable) endAttachments(c *conn, closed bool) {
	for _, number := range sortedKeys(c.attached) {
		sn.endAttachment(c.attached[number], closed)
	}
}

// setLost sets when a window is forgotten, within its user's bound; 0: it is attached.
func (sn *senderTable) setLost(w *window, until int64) {
	if w.until == until {
		return
	}
	w.until = until
	sn.orderLost(w)
	sn.markWindow(w)
	if of := sn.lostOf[w.client.key.principal]; of != nil && len(of.heap) > sn.maxLost {
		sn.dropWindow(of.heap[0])
	}
}

// orderLost puts a window where its moment belongs, among all and among its user's.
func (sn *senderTable) orderLost(w *window) {
	sn.lost.update(w, w.gone)
	user := w.client.key.principal
	of := sn.lostOf[user]
	if of == nil {
		of = &timers[*window]{which: 1}
		sn.lostOf[user] = of
	}
	if of.update(w, w.gone); len(of.heap) == 0 {
		delete(sn.lostOf, user)
	}
}

// dropWindow forgets a window that is not attached.
func (sn *senderTable) dropWindow(w *window) {
	w.gone = true
	sn.orderLost(w)
	delete(w.client.windows, w.key)
	delete(sn.windows, w.id)
	sn.clients.releaseClient(w.client)
	sn.totals.kept -= storedIDCost * uint64(len(w.ids))
	for at := range w.ids {
		if w.onDisk&(1<<at) != 0 {
			sn.writer.deletions.gone = appendStoredIDKey(sn.writer.deletions.gone, sn.writer.group, w.id, at)
			sn.writer.deleteKey()
			sn.entry.steps++
		}
	}
	sn.markWindow(w)
	sn.entry.steps++
}

// forgetLost forgets the windows whose time is over, earliest first, until the entry has done limit steps [4.2].
func (sn *senderTable) forgetLost(limit int) {
	for sn.lost.next() <= sn.cluster.civil.kept() && sn.entry.steps < limit {
		sn.dropWindow(sn.lost.heap[0])
	}
}

func (sn *senderTable) markWindow(w *window) {
	if w.mark() {
		sn.dirty.windows = append(sn.dirty.windows, w)
	}
}

func appendStoredIDKey(dst []byte, group uint16, window uint64, at int) []byte {
	return append(appendIDKey(dst, group, keyStoredID, window), byte(at))
}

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

// flushWindows writes the windows, and of their ids those that are new.
func (sn *senderTable) flushWindows() {
	d := &sn.dirty
	for _, w := range d.windows {
		sn.writer.write(&w.object, appendIDKey(sn.writer.keyBuf[:0], sn.writer.group, keyWindow, w.id), w.encode)
	}
	for _, w := range d.ids {
		w.listed = false
		for at := 0; at < len(w.ids) && !w.gone; at++ {
			bit := uint64(1) << at
			if w.fresh&bit == 0 {
				continue
			}
			// The number of the id is what its place says, and the rounds that came before.
			number := w.next - 1 - (w.next-1-uint64(at))%windowSize
			sn.writer.valueBuf = append(putUint(sn.writer.valueBuf[:0], number), w.ids[at].sum[:]...)
			sn.writer.valueBuf = putUint(sn.writer.valueBuf, w.ids[at].over)
			sn.writer.keyBuf = appendStoredIDKey(sn.writer.keyBuf[:0], sn.writer.group, w.id, at)
			sn.writer.save(w.onDisk&bit != 0, sn.writer.keyBuf, sn.writer.valueBuf)
		}
		w.onDisk |= w.fresh
		w.fresh = 0
	}
	d.windows, d.ids = emptied(d.windows), emptied(d.ids)
}

func (m *loader) window(kind byte, k, v *fields) error {
	id := k.be64()
	if kind == keyStoredID {
		w := m.senders.windows[id]
		if w == nil {
			return missing("the resend window")
		}
		at := k.byte()
		if int(at) != len(w.ids) {
			return missing("the id before the one")
		}
		w.next = max(w.next, v.uint()+1)
		w.ids = append(w.ids, storedID{sum: v.id16(), over: v.uint()})
		w.onDisk |= 1 << at
		m.totals.kept += storedIDCost
		return nil
	}
	w := &window{object: object{stored: true}, id: id}
	w.client = m.clients.client(clientKey{v.string(), v.string()})
	w.key = windowKey{v.string(), v.string()}
	w.until = v.int()
	for range min(v.uint(), uint64(len(v.b))) {
		a := &attachment{window: w, conn: m.clients.conns[command.ConnID(v.uint())], number: uint32(v.uint()), id: v.uint()}
		if a.conn == nil {
			return missing("the connection")
		}
		w.attach(a)
	}
	m.senders.addWindow(w)
	m.senders.orderLost(w)
	return nil
}

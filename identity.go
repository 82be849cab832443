package oncemq

import (
	"cmp"
	"fmt"
	"maps"
	"strings"
	"time"

	"github.com/oncemq/oncemq/internal/client/received"
	"github.com/oncemq/oncemq/internal/message"
)

// This file collects the facts for received.Decide, and writes its result into a message.

// KeepID makes the IDs that m has from a received message the program's own. A send or an outbox then leaves them as
// they are, where it might otherwise derive others; see docs/reference/identity.md. So an address or an inbox that has
// seen the ID takes m for a repeat. Call it on a copy of the received message, or after assigning a received ID to m.
// Other copies are not affected.
func (m *Message) KeepID() {
	// received.OriginOf knows a received ID by its address in memory, so an equal string elsewhere has no origin.
	m.DuplicateID = strings.Clone(m.DuplicateID)
	m.ID = received.Value(m.ID, received.Origin{})
	if other := m.Properties[propDuplicateID]; other != nil {
		m.Properties = maps.Clone(m.Properties)
		m.Properties[propDuplicateID] = received.Value(other, received.Origin{})
	}
}

func init() {
	received.Of = func(delivery any) *received.Uses {
		d := delivery.(*Delivery)
		if d.uses == nil { // the program has given the message an ID
			d.uses = d.newUses()
		}
		return d.uses
	}
	received.SectionsOf = func(delivery any) []byte { return delivery.(*Delivery).inner.Payload }
	received.InHandler = func(delivery any) bool { return delivery.(*Delivery).job != nil }
	received.ClusterOf = func(client any) (number int64) {
		d := client.(*Client).d
		d.do(func() { number = d.machine.Cluster() })
		return number
	}
	received.LogLevel = logLevel
	received.ForService = func(options any, batch received.Batching) {
		o := options.(*ConsumeOptions)
		o.forService, o.batch = true, batch
	}
	received.PartOf = func(delivery any) any { return delivery.(*Delivery).job.part }
	received.AskNext = func(delivery any) { delivery.(*Delivery).job.askNext() }
	received.TakeAway = func(delivery any, cause error) { delivery.(*Delivery).job.overrun <- cause }
	received.WaitsInBroker = func(subject any, err error) bool {
		return subject.(interface{ waitsInBroker(error) bool }).waitsInBroker(err)
	}
	received.ReportBlocked = func(client any, text string) {
		d := client.(*Client).d
		d.do(func() { d.machine.ReportBlocked(text) })
	}
	received.Encoded = func(sections []byte) any { return &Message{encoded: sections} }
	received.IDOf = func(m any) string { return m.(*Message).idText() }
	received.ContentOf = func(m any) ([]byte, error) { return m.(*Message).content() }
}

func (d *Delivery) newUses() *received.Uses {
	source := d.r.Address()
	if d.r.subscription != "" {
		source += "::" + d.r.subscription
	}
	place := received.Locate(source, d.Message.To, d.Message.Annotations, d.inner.Tag())
	place.Replay, _ = d.Message.Properties["oncemq_replay"].(string)
	place.Redelivered = d.Redelivered()
	if deaths := d.Message.Annotations["x-opt-oncemq-death"]; deaths != nil {
		place.Deaths = fmt.Sprint(deaths)
	}
	return received.NewUses(place)
}

// identify notes what identifies a new delivery, before the program can change its message.
func (d *Delivery) identify() {
	m := d.Message
	other := m.Properties[propDuplicateID] // a duplicate ID that is no string
	if m.DuplicateID == "" && m.ID == nil && other == nil {
		return
	}
	d.uses = d.newUses()
	from := received.Origin{Uses: d.uses}
	m.ID = received.Value(m.ID, from)
	if other != nil { // its itinerary stays among the annotations
		m.Properties[propDuplicateID] = received.Value(other, from)
	}
	if m.DuplicateID != "" {
		from.Via, _ = m.Annotations[message.ViaAnnotation].(string)
		m.DuplicateID = received.ID(m.DuplicateID, from)
		d.duplicateID = m.DuplicateID
		m.dropAnnotation(message.ViaAnnotation)
	}
}

// noteTxSend is called for each send in the transaction that consumes d. If the program itself has given m its ID,
// it may return a copy with what inboxes need in case that comes back.
func (d *Delivery) noteTxSend(to *Sender, m *Message) *Message {
	d.uses.NoteTxSend(cmp.Or(to.Address(), m.To))
	if work, _ := d.uses.Work(); work != nil {
		m = m.sentBy(work)
	}
	if m.DuplicateID == "" || m.DuplicateID != d.duplicateID || received.OriginOf(m.DuplicateID).Uses != nil {
		return m
	}
	noted := *m
	noted.setAnnotation(received.NotesAnnotation, string(d.uses.NotesFor(m.DuplicateID)))
	return &noted
}

// sentBy returns m with its lineage. A message with a received ID gets that in encodeFor, with its next ID.
func (m *Message) sentBy(work *received.Work) *Message {
	id, uses, _ := m.receivedID()
	if id == "" || uses != nil {
		return m
	}
	noted := *m
	if notes := work.Sends(id, true, received.NotesOf(m.Annotations)); notes != "" {
		noted.setAnnotation(received.NotesAnnotation, string(notes))
	}
	return &noted
}

// idText returns the duplicate ID, or else the message ID as text, or else "".
func (m *Message) idText() string {
	if m.DuplicateID != "" {
		return m.DuplicateID
	}
	switch id := m.ID.(type) {
	case string:
		return id
	case uint64:
		return fmt.Sprint("ulong:", id)
	case UUID:
		return fmt.Sprintf("uuid:%x", id[:])
	case []byte:
		if len(id) > 0 {
			return fmt.Sprintf("binary:%x", id)
		}
	}
	return ""
}

// receivedID returns the ID that m has from a received message, and its uses, which are nil if there is no such ID.
// checked is set if the broker checks that ID.
func (m *Message) receivedID() (id string, uses *received.Uses, checked bool) {
	if m.DuplicateID != "" {
		return m.DuplicateID, received.OriginOf(m.DuplicateID).Uses, true
	}
	if other := m.Properties[propDuplicateID]; other != nil {
		return fmt.Sprint(other), received.OriginOfValue(other).Uses, true
	}
	if id = received.InboxID(m.idText(), m.Annotations); id == "" {
		return "", nil, false
	}
	return id, received.OriginOfValue(m.ID).Uses, false
}

// encodeFor is encode for a send, in the transaction with the ID tx unless that is nil. A received message gets another
// ID if the broker or an inbox could mistake it for a repeat. Call undo if the message turns out not to be stored.
func (m *Message) encodeFor(to *Sender, tx any) (payload []byte, undo received.Undo, err error) {
	if m == nil {
		return nil, nil, errNilMessage
	}
	id, uses, checked := m.receivedID()
	if uses == nil || m.encoded != nil {
		payload, err = m.encode()
		return payload, nil, err
	}
	content, err := m.content()
	if err != nil {
		return nil, nil, err
	}
	sending := received.Sending{ID: id, Checked: checked, To: cmp.Or(to.Address(), m.To), Named: m.To}
	onward, undo, err := uses.Send(sending, content, tx)
	if err != nil {
		return nil, nil, Reject(err)
	}
	part := *m
	switch {
	case onward.ID == id:
	case checked && onward.ID != "":
		part.setDuplicateID(onward.ID)
	default:
		part.setInboxID(onward.ID)
	}
	if onward.Notes != "" {
		part.setAnnotation(received.NotesAnnotation, string(onward.Notes))
	}
	if onward.Readdress {
		part.To = sending.To
	}
	if payload, err = part.encode(); err != nil {
		undo.Do()
	}
	return payload, undo, err
}

// setDuplicateID changes a copy of a message, without changing the original.
func (m *Message) setDuplicateID(id string) {
	if m.Annotations[received.InventedAnnotation] == m.DuplicateID {
		m.setAnnotation(received.InventedAnnotation, id)
	}
	m.DuplicateID = id
	m.Properties = maps.Clone(m.Properties)
	delete(m.Properties, propDuplicateID)
}

// setInboxID changes a copy of a message, without changing the original.
func (m *Message) setInboxID(id string) { m.setAnnotation(received.InboxAnnotation, m.idText()+" "+id) }

// setAnnotation changes a copy of a message, without changing the original.
func (m *Message) setAnnotation(key, value string) {
	annotations := map[string]any{}
	maps.Copy(annotations, m.Annotations)
	annotations[key] = value
	m.Annotations = annotations
}

// content returns m's encoding without its annotations, creation time and trace context, which may differ in a repeat.
func (m *Message) content() ([]byte, error) {
	bare := *m
	bare.foreignBody = nil // outboxes derive IDs from the result, so it must stay as in earlier releases
	bare.Annotations = nil
	bare.CreatedAt = time.Time{}
	bare.Properties = maps.Clone(m.Properties)
	delete(bare.Properties, "traceparent")
	delete(bare.Properties, "tracestate")
	return bare.encode()
}

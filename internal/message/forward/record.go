package forward

import (
	"encoding/binary"
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/varint"
)

// Reason is why a message has left a queue or subscription. The numbers are stored.
type Reason uint8

// The reasons.
const (
	Consumed     Reason = 1 + iota
	Expired             // with or without an expiry address
	Dropped             // by a full ring
	Replaced            // by a newer message with the same last value
	Purged              // by an operator, with all other waiting messages
	Removed             // by an operator
	Moved               // by an operator
	DeadLettered        // for any cause
	Deleted             // with its queue, topic or subscription
)

var reasonNames = []string{
	"", "consumed", "expired", "dropped", "replaced", "purged", "removed", "moved", "dead-lettered", "deleted",
}

// String returns the word that users see, or "" for an unknown reason.
func (r Reason) String() string {
	if int(r) >= len(reasonNames) {
		return ""
	}
	return reasonNames[r]
}

// Record is what a history knows of a message besides the message itself. A message that still waits has only SentBy
// and Part. Its encoding is called the message's note. Only the broker writes notes, and consumers never get them.
type Record struct {
	// SentBy identifies the commit that sent the message, and Commit the one that made it leave, by their positions in
	// the log. Either may be 0.
	SentBy, Commit uint64
	// Part tells apart the messages that SentBy sent, and is equal in all copies of one. Only traces read it.
	Part uint32
	// Index is set if Commit is 0. It is that of the log entry in which the message left, or its address was deleted.
	// Readers do not see it.
	Index  uint64
	Reason Reason
	// Time is when the message left, and Arrived when it had entered the queue, in ms since 1970. Arrived is exact to
	// the second, or 0 if it is unknown.
	Time, Arrived int64
	// ClockShift, added to Time, gives the steady time from which the record's age counts. Readers do not see it.
	ClockShift int64
	// Delay is how much of its sender's delay was left at Time, in ms. Only replays read it.
	Delay uint64
	// Stamped is set if its address stamped senders at Time. Scheduled is set if it left a topic before it was published,
	// so that no subscription had it yet. Only replays read them.
	Stamped, Scheduled bool
	// Position is the message's position in the address that it left, and Incarnation the ID of that address.
	Incarnation, Position uint64
	// Attempts counts its deliveries, and Sent the messages that Commit sent.
	Attempts, Sent uint32
	// User and Client name the consumer that settled it. Transaction is "token/number" or an xid, if it had either.
	User, Client, Transaction string
	// ClientName is what that consumer calls itself, if anything. Only traces read it.
	ClientName string
	// To is the address to which it was passed on, if any.
	To string
	// The subscription that it left and that subscription's user, if it left a topic.
	SubscriptionID      uint64
	Subscription, Owner string
}

// These bits share a byte of the note with the reason.
const (
	noteScheduled = 0x40
	noteStamped   = 0x80
)

// Append appends the record's note to dst. docs/format/history.md describes it.
func (r *Record) Append(dst []byte) []byte {
	dst = binary.AppendUvarint(dst, r.SentBy)
	if r.SentBy != 0 {
		dst = binary.AppendUvarint(dst, uint64(r.Part))
	}
	if r.Reason == 0 {
		return dst
	}
	reason := byte(r.Reason)
	if r.Scheduled {
		reason |= noteScheduled
	}
	if r.Stamped {
		reason |= noteStamped
	}
	dst = append(binary.AppendUvarint(dst, r.Commit), reason)
	for _, n := range [...]int64{r.Time, r.ClockShift, r.Time - r.Arrived} {
		dst = binary.AppendVarint(dst, n)
	}
	if r.Commit == 0 {
		dst = binary.AppendUvarint(dst, r.Index)
	}
	for _, n := range [...]uint64{r.Incarnation, r.Position, uint64(r.Attempts), uint64(r.Sent), r.SubscriptionID} {
		dst = binary.AppendUvarint(dst, n)
	}
	end := len(dst) // empty fields at the end are left out
	for _, text := range [...]string{r.User, r.Client, r.Transaction, r.To, r.Subscription, r.Owner} {
		dst = append(binary.AppendUvarint(dst, uint64(len(text))), text...)
		if text != "" {
			end = len(dst)
		}
	}
	if r.ClientName != "" {
		dst = binary.AppendUvarint(dst, r.Delay)
		return append(binary.AppendUvarint(dst, uint64(len(r.ClientName))), r.ClientName...)
	}
	if r.Delay != 0 {
		return binary.AppendUvarint(dst, r.Delay)
	}
	return dst[:end]
}

var errNote = errors.New("malformed note")

// DecodeRecord is the inverse of Append. The fields that a note lacks are zero.
func DecodeRecord(note []byte) Record {
	sentBy, part, rest := cutSend(note)
	r := Record{SentBy: sentBy, Part: part}
	f := varint.NewReader(rest, errNote)
	if f.Len() == 0 {
		return r
	}
	r.Commit = f.Uint()
	reason := f.Byte()
	r.Reason = Reason(reason &^ (noteScheduled | noteStamped))
	r.Scheduled, r.Stamped = reason&noteScheduled != 0, reason&noteStamped != 0
	r.Time, r.ClockShift = f.Int(), f.Int()
	r.Arrived = r.Time - f.Int()
	if r.Commit == 0 {
		r.Index = f.Uint()
	}
	r.Incarnation = f.Uint()
	r.Position, r.Attempts = f.Uint(), uint32(f.Uint())
	r.Sent, r.SubscriptionID = uint32(f.Uint()), f.Uint()
	for _, text := range [...]*string{&r.User, &r.Client, &r.Transaction, &r.To, &r.Subscription, &r.Owner} {
		if f.Len() > 0 {
			*text = f.Text()
		}
	}
	if f.Len() > 0 {
		r.Delay = f.Uint()
	}
	if f.Len() > 0 {
		r.ClientName = f.Text()
	}
	return r
}

// Commits returns the fields SentBy and Commit of a note, which may be empty. It does not allocate.
func Commits(note []byte) (sentBy, commit uint64) {
	sentBy, _, rest := cutSend(note)
	commit, _ = binary.Uvarint(rest)
	return sentBy, commit
}

// SendOf returns the fields SentBy and Part of a note. It does not allocate.
func SendOf(note []byte) (sentBy uint64, part uint32) {
	sentBy, part, _ = cutSend(note)
	return sentBy, part
}

func cutSend(note []byte) (sentBy uint64, part uint32, rest []byte) {
	sentBy, n := binary.Uvarint(note)
	rest = note[max(n, 0):]
	if sentBy == 0 {
		return 0, 0, rest
	}
	number, n := binary.Uvarint(rest)
	return sentBy, uint32(number), rest[max(n, 0):]
}

// Times returns when a note's message left, as Record.Time and in steady time. It does not allocate.
func Times(note []byte) (wall, steady int64) {
	_, _, rest := cutSend(note)
	f := varint.NewReader(rest, errNote)
	f.Uint() // Commit
	f.Byte() // Reason
	wall = f.Int()
	return wall, wall + f.Int()
}

// RecordPrefix begins the names of the annotations in which browsers and selectors see a record.
const RecordPrefix = "x-opt-history-"

const (
	reasonAnnotation = RecordPrefix + "reason"
	keyAnnotation    = RecordPrefix + "key"
)

// key identifies the message as text, because selectors round the positions of high priorities.
func (r *Record) key() string {
	return strconv.FormatUint(r.Incarnation, 10) + "/" + strconv.FormatUint(r.Position, 10)
}

// Selector returns a selector for the records of this message: one, or one for each subscription.
func (r *Record) Selector() string { return `"m.` + keyAnnotation + `" = '` + r.key() + "'" }

// Overlay returns the overlay that a message had when it left, with the record added. Every annotation is present, even
// if it is empty, so that none of a sender's or a consumer's can pass for the broker's.
func (r *Record) Overlay(before message.Encoded) []byte {
	m := message.MapWhere(before, func(name []byte) bool { return !strings.HasPrefix(string(name), RecordPrefix) })
	m.Grow(640)
	m.Text(reasonAnnotation, r.Reason.String())
	m.Long(RecordPrefix+"time", r.Time)
	m.Long(RecordPrefix+"arrived", r.Arrived)
	m.Ulong(RecordPrefix+"incarnation", r.Incarnation)
	m.Ulong(RecordPrefix+"position", r.Position)
	m.Text(keyAnnotation, r.key())
	m.Uint(RecordPrefix+"attempts", r.Attempts)
	m.Text(RecordPrefix+"user", r.User)
	m.Text(RecordPrefix+"client", r.Client)
	m.Text(RecordPrefix+"transaction", r.Transaction)
	m.Ulong(RecordPrefix+"commit", r.Commit)
	m.Uint(RecordPrefix+"sent", r.Sent)
	m.Ulong(RecordPrefix+"sent-by", r.SentBy)
	m.Text(RecordPrefix+"to", r.To)
	m.Text(RecordPrefix+"subscription", r.Subscription)
	m.Ulong(RecordPrefix+"subscription-id", r.SubscriptionID)
	m.Text(RecordPrefix+"owner", r.Owner)
	return m.Bytes()
}

// RecordOf is the inverse of Overlay; ok is false if the overlay has no record. Consumers can write to the overlays of
// other messages, so only a message from a history can be trusted.
func RecordOf(overlay []byte) (r Record, ok bool) {
	entries := pairs(split(message.ScanMap(overlay)))
	get := func(name string) message.Encoded { return entries.Get(RecordPrefix + name) }
	text := func(name string) string { return string(get(name).Name()) }
	number := func(name string) uint64 {
		n, _ := get(name).Bits64()
		return n
	}
	reason := slices.Index(reasonNames, text("reason"))
	if reason <= 0 {
		return r, false
	}
	return Record{
		SentBy: number("sent-by"), Commit: number("commit"), Reason: Reason(reason),
		Time: int64(number("time")), Arrived: int64(number("arrived")), Position: number("position"),
		Incarnation: number("incarnation"), Attempts: get("attempts").Uint(), Sent: get("sent").Uint(),
		User: text("user"), Client: text("client"), Transaction: text("transaction"), To: text("to"),
		SubscriptionID: number("subscription-id"), Subscription: text("subscription"), Owner: text("owner"),
	}, true
}

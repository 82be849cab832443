package state

import (
	"bytes"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/message/selector"
)

// BenchmarkFanOut measures one delivery of a 1 KB message that a topic sends to 100 non-durable subscribers, in
// entries of 16 messages.
func BenchmarkFanOut(b *testing.B) {
	const batch, subscribers = 16, 100
	m := newBenchMachine(b, discard{})
	body := make([]byte, 1024)
	var record []byte
	for i := range uint32(subscribers) {
		record = command.Append(record,
			&command.LinkOpen{Conn: m.conn, Link: 10 + i, Address: "t", Create: true, Routing: command.Multicast})
		record = command.Append(record, &command.Allow{Conn: m.conn, Link: 10 + i, Messages: 1000, Bytes: 1 << 30})
	}
	m.apply(record)
	sends := bytes.Repeat(command.Append(nil,
		&command.Send{Conn: m.conn, Link: 2, Request: 1, Address: "t", Message: body}), batch)
	settles := make([]command.Settle, subscribers)
	b.ReportAllocs()
	for i := 0; b.Loop(); i++ {
		if i%(batch*subscribers) != 0 {
			continue
		}
		m.apply(sends)
		record = record[:0]
		count := 0
		for j := range m.effects {
			if e := &m.effects[j]; e.Kind == command.EffectDeliver {
				s := &settles[e.Link-10]
				s.Conn, s.Link, s.Outcome = m.conn, e.Link, command.Accepted
				s.Refs = append(s.Refs, e.Ref)
				count++
			}
		}
		if count != batch*subscribers {
			b.Fatal(count)
		}
		for j := range settles {
			record = command.Append(record, &settles[j])
			record = command.Append(record,
				&command.Allow{Conn: m.conn, Link: settles[j].Link, Messages: batch, Bytes: batch * 1024})
			settles[j].Refs = settles[j].Refs[:0]
		}
		m.apply(record)
	}
}

// BenchmarkSelect measures a selector that scans messages that do not match. The target is 2 million a second
// on one core.
func BenchmarkSelect(b *testing.B) {
	m := newBenchMachine(b, discard{})
	pairs := append(append(append(text8("price"), 0x54, 5), text8("region")...), text8("EU")...)
	message := append(section(sectionApplication, append([]byte{0xc1, byte(len(pairs) + 1), 4}, pairs...)...), section(0x75, 0xa0, 1, 'x')...)
	sends := bytes.Repeat(command.Append(nil,
		&command.Send{Conn: m.conn, Link: 9, Address: "selected", Message: message, Create: true}), 1000)
	f, err := selector.Parse("price > 10 AND region <> 'US'")
	if err != nil {
		b.Fatal(err)
	}
	filter := f.AppendTo(nil)
	const waiting = 200_000
	for range waiting / 1000 {
		m.apply(sends)
	}
	link := uint32(100)
	b.ResetTimer()
	for n := 0; n < b.N; n += waiting {
		link++
		m.apply(command.Append(nil, &command.LinkOpen{
			Conn: m.conn, Link: link, Name: "selects", Address: "selected",
			Filter: filter,
		}))
		m.apply(command.Append(nil, &command.Allow{Conn: m.conn, Link: link, Messages: 1, Bytes: 1 << 20}))
		for m.Next().Job {
			m.system(&command.Tick{})
		}
		m.apply(command.Append(nil, &command.LinkEnd{Conn: m.conn, Link: link, Closed: true}))
	}
}

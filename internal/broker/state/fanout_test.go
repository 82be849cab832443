package state

import (
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/message/selector"
)

// BenchmarkFanOut measures one delivery of a 1 KB message that a topic sends to 100 non-durable subscribers, in
// entries of 16 messages.
func BenchmarkFanOut(b *testing.B) {
	const batch, subscribers = 16, 100
	m, epoch, conn := machineWith(b, discard{})
	body := make([]byte, 1024)
	var entry, record []byte
	var effects []command.Effect
	index, number := uint64(10), uint64(2)
	apply := func(body []byte) {
		index++
		number++
		entry = command.AppendEntry(entry[:0], command.EntryHeader{Civil: 1, Running: 1})
		entry = command.AppendRecord(entry, command.Record{Node: 1, Epoch: epoch, Number: number, Body: body})
		var err error
		if effects, err = m.Apply(index, entry, discard{}, effects[:0]); err != nil {
			b.Fatal(err)
		}
	}
	for i := range uint32(subscribers) {
		record = command.Append(record, &command.LinkOpen{Conn: conn, Link: 10 + i, Address: "t", Create: true, Routing: command.Multicast})
		record = command.Append(record, &command.Allow{Conn: conn, Link: 10 + i, Messages: 1000, Bytes: 1 << 30})
	}
	apply(record)
	var sends []byte
	for range batch {
		sends = command.Append(sends, &command.Send{Conn: conn, Link: 2, Request: 1, Address: "t", Message: body})
	}
	settles := make([]command.Settle, subscribers)
	b.ReportAllocs()
	for i := 0; b.Loop(); i++ {
		if i%(batch*subscribers) != 0 {
			continue
		}
		apply(sends)
		record = record[:0]
		count := 0
		for j := range effects {
			if e := &effects[j]; e.Kind == command.EffectDeliver {
				s := &settles[e.Link-10]
				s.Conn, s.Link, s.Outcome = conn, e.Link, command.Accepted
				s.Refs = append(s.Refs, e.Ref)
				count++
			}
		}
		if count != batch*subscribers {
			b.Fatal(count)
		}
		for j := range settles {
			record = command.Append(record, &settles[j])
			record = command.Append(record, &command.Allow{Conn: conn, Link: settles[j].Link, Messages: batch, Bytes: batch * 1024})
			settles[j].Refs = settles[j].Refs[:0]
		}
		apply(record)
	}
}

// BenchmarkSelect measures a selector that scans messages that do not match. The target is 2 million a second
// on one core.
func BenchmarkSelect(b *testing.B) {
	m, epoch, conn := machineWith(b, discard{})
	index, number := uint64(10), uint64(2)
	apply := func(records ...command.Record) {
		index++
		entry := command.AppendEntry(nil, command.EntryHeader{Civil: 1, Running: 1})
		for _, r := range records {
			entry = command.AppendRecord(entry, r)
		}
		if _, err := m.Apply(index, entry, discard{}, nil); err != nil {
			b.Fatal(err)
		}
	}
	do := func(cs ...command.Command) {
		number++
		var body []byte
		for _, c := range cs {
			body = command.Append(body, c)
		}
		apply(command.Record{Node: 1, Epoch: epoch, Number: number, Body: body})
	}
	pairs := append(append(append(text8("price"), 0x54, 5), text8("region")...), text8("EU")...)
	message := append(section(sectionApplication, append([]byte{0xc1, byte(len(pairs) + 1), 4}, pairs...)...), section(0x75, 0xa0, 1, 'x')...)
	sends := make([]command.Command, 1000)
	for i := range sends {
		sends[i] = &command.Send{Conn: conn, Link: 9, Address: "selected", Message: message, Create: true}
	}
	f, err := selector.Parse("price > 10 AND region = 'EU'")
	if err != nil {
		b.Fatal(err)
	}
	filter := f.AppendTo(nil)
	const waiting = 200_000
	for range waiting / len(sends) {
		do(sends...)
	}
	link := uint32(100)
	b.ResetTimer()
	for n := 0; n < b.N; n += waiting {
		link++
		do(&command.LinkOpen{Conn: conn, Link: link, Name: "selects", Address: "selected", Filter: filter}, &command.Allow{Conn: conn, Link: link, Messages: 1, Bytes: 1 << 20})
		for m.Next().Job {
			apply(command.Record{Body: command.Append(nil, &command.Tick{})})
		}
		do(&command.LinkEnd{Conn: conn, Link: link, Closed: true})
	}
}

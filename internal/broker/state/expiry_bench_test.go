package state

import (
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// BenchmarkExpiry measures the cost of expiring one message, when 200,000 expire at the same time.
func BenchmarkExpiry(b *testing.B) {
	m, epoch, conn := machineWith(b, discard{})
	index, number, now := uint64(10), uint64(2), uint64(1)
	apply := func(body []byte) {
		index++
		entry := command.AppendEntry(nil, command.EntryHeader{Civil: int64(now), Running: int64(now)})
		if body != nil {
			number++
			entry = command.AppendRecord(entry, command.Record{Node: 1, Epoch: epoch, Number: number, Body: body})
		} else {
			entry = command.AppendRecord(entry, command.Record{Body: command.Append(nil, &command.Tick{})})
		}
		if _, err := m.Apply(index, entry, discard{}, nil); err != nil {
			b.Fatal(err)
		}
	}
	const waiting = 200_000
	header := section(0x70, 0xc0, 8, 3, 0x40, 0x40, 0x70, 0, 0, 0x10, 0) // ttl 4,096 ms
	send := command.Append(nil, &command.Send{Conn: conn, Link: 9, Address: "expires", Message: append(header, section(0x75, 0xa0, 1, 'x')...), Create: true})
	var sends []byte
	for range 1000 {
		sends = append(sends, send...)
	}
	b.ResetTimer()
	for left := b.N; left > 0; {
		b.StopTimer()
		for range waiting / 1000 {
			apply(sends)
		}
		a := m.addresses.byName["expires"]
		if a.depth != waiting {
			b.Fatalf("%d wait", a.depth)
		}
		now += 5000
		b.StartTimer()
		for a.depth > 0 && left > 0 {
			before := a.depth
			apply(nil)
			left -= int(before - a.depth)
		}
		b.StopTimer()
		for a.depth > 0 {
			apply(nil)
		}
	}
}

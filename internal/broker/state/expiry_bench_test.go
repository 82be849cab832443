package state

import (
	"bytes"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// BenchmarkExpiry measures the cost of expiring one message, when 200,000 expire at the same time.
func BenchmarkExpiry(b *testing.B) {
	m := newBenchMachine(b, discard{})
	const waiting = 200_000
	header := section(0x70, 0xc0, 8, 3, 0x40, 0x40, 0x70, 0, 0, 0x10, 0) // ttl 4,096 ms
	send := command.Append(nil, &command.Send{
		Conn: m.conn, Link: 9, Address: "expires",
		Message: append(header, section(0x75, 0xa0, 1, 'x')...), Create: true,
	})
	sends := bytes.Repeat(send, 1000)
	b.ResetTimer()
	for left := b.N; left > 0; {
		b.StopTimer()
		for range waiting / 1000 {
			m.apply(sends)
		}
		a := m.addresses.byName["expires"]
		if a.depth != waiting {
			b.Fatalf("%d wait", a.depth)
		}
		m.now += 5000
		b.StartTimer()
		for a.depth > 0 && left > 0 {
			before := a.depth
			m.system(&command.Tick{})
			left -= int(before - a.depth)
		}
		b.StopTimer()
		for a.depth > 0 {
			m.system(&command.Tick{})
		}
	}
}

package state

import (
	"fmt"
	"runtime"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// The counted memory must be between 1 and 2.5 times the real use. Counting too little lets nodes run out of
// memory, and counting far too much refuses messages needlessly. The margin is wide because slices and maps
// double as they grow. Each case fills a machine with one kind of object, and compares the count with the heap
// that is freed with the machine.
func TestCountedMemoryCoversRealUse(t *testing.T) {
	testkit.Slow(t)
	const many = 20_000
	for _, tt := range []struct {
		name string
		fill func(b *testBroker)
	}{
		{"messages", func(b *testBroker) { b.stock("q", many*4) }},
		{"messages of many queues", func(b *testBroker) {
			for i := range many / 100 {
				b.stock(fmt.Sprint("q", i), 64)
			}
		}},
		{"messages in flight", func(b *testBroker) {
			p := b.connect(1, "c")
			p.receiver(1, "q", many)
			b.stock("q", many)
		}},
		{"returned messages", func(b *testBroker) {
			p := b.connect(1, "c")
			p.receiver(1, "q", many)
			b.stock("q", many)
			b.do(1, &command.ConnEnd{Conn: p.id})
			b.tick(1)
		}},
		{"messages that take turns", func(b *testBroker) {
			p := b.connect(1, "c")
			p.receiver(1, "q", 0)
			for i := range many / 1000 {
				p.post("q", backlogOf(fmt.Sprint(i, "g"), 500, 2)...)
			}
			p.declare(1, command.SeveralHandlers, 1)
			for b.m.Next().Job {
				b.tick(1)
			}
		}},
		{"groups that wait for their rate", func(b *testBroker) {
			p := b.connect(1, "c")
			p.policy("q", perPeriod(command.GroupRate, 1, hour))
			p.receiver(1, "q", 0)
			p.declare(1, command.OneHandler, many)
			for i := range many / 1000 {
				p.post("q", backlogOf(fmt.Sprint(i, "g"), 1000, 1)...)
				p.settle(1, command.Accepted, b.refs()...)
			}
		}},
		{"dead letters", func(b *testBroker) {
			p := b.connect(1, "c")
			p.receiver(1, "q", many)
			for range many / 1000 {
				b.stock("q", 1000)
				p.settle(1, command.Rejected, b.refs()...)
			}
		}},
		{"records", func(b *testBroker) {
			b.policy("#", number(command.History, hour))
			for range many / 1000 {
				b.stockHistory("q", 1000)
			}
		}},
		{"histories", func(b *testBroker) {
			b.policy("#", number(command.History, hour))
			for i := range many / 20 {
				b.stockHistory(fmt.Sprint("queue.of.some.name.", i), 1)
			}
		}},
		{"queues", func(b *testBroker) {
			for i := range many / 10 {
				b.do(1, &command.QueueCreate{Request: 1, Name: fmt.Sprint("queue.of.some.name.", i)})
			}
		}},
		{"connections with links", func(b *testBroker) {
			for i := range many / 20 {
				p := b.connect(1, fmt.Sprint("client-", i))
				p.receiver(1, "q", 10)
			}
		}},
		{"clients that can resume", func(b *testBroker) {
			for i := range many / 20 {
				p := b.connectGo(1, fmt.Sprint("client-", i), 1, 1)
				id := p.session(command.SessionOpen{Nonce: [16]byte{byte(i)}})
				p.numbered(id)
			}
		}},
		{"duplicate ids", func(b *testBroker) {
			b.do(1, &command.QueueCreate{Name: "q"})
			p := b.connect(1, "c")
			for at := 0; at < 4*many; at += 1000 {
				sends := make([]command.TxSend, 1000)
				for i := range sends {
					sends[i] = command.TxSend{Address: "q", Message: once(fmt.Sprint(at + i))}
				}
				p.commit(command.Commit{Sends: sends})
				b.do(1, &command.QueuePurge{Name: "q"})
				b.tick(1)
			}
		}},
		{"addresses with duplicate ids", func(b *testBroker) {
			p := b.connect(1, "c")
			for i := range many / 10 {
				name := fmt.Sprint("queue.of.some.name.", i)
				b.do(1, &command.QueueCreate{Name: name})
				p.sendOnce(name, "1")
			}
		}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			b := newBroker(t)
			b.noTwin = true
			before := b.m.meter.memoryUsed()
			tt.fill(b)
			m := b.m
			counted := int64(m.meter.memoryUsed() + m.history.memory() - before)
			*b = testBroker{} // keep only the machine alive
			with := int64(heapInUse())
			runtime.KeepAlive(m)
			m = nil
			taken := with - int64(heapInUse())
			t.Logf("counted %d, taken %d: %.2f", counted, taken, float64(counted)/float64(taken))
			if counted < taken || counted > 5*taken/2 {
				t.Errorf("%d bytes are counted, and %d taken", counted, taken)
			}
		})
	}
}

// stock sends messages to a queue, a thousand in each entry.
func (b *testBroker) stock(queue string, messages int) {
	b.Helper()
	b.do(1, &command.QueueCreate{Request: 1, Name: queue})
	p := b.connect(1, "stock")
	var effects []command.Effect
	for left := messages; left > 0; left -= 1000 {
		var cs []command.Command
		for range min(left, 1000) {
			cs = append(cs, &command.Send{Conn: p.id, Link: 99, Request: p.next(), Address: queue, Message: []byte("m")})
		}
		effects = append(effects, b.do(1, cs...)...)
	}
	b.do(1, &command.ConnEnd{Conn: p.id})
	b.effects, b.all = effects, nil
}

package state

import (
	"bytes"
	"fmt"
	"runtime"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/keys"
)

// discard drops all changes, so that a benchmark measures only the machine.
type discard struct{}

func (discard) Put(_, _ []byte)         {}
func (discard) Insert(_, _ []byte)      {}
func (discard) Delete(_ []byte)         {}
func (discard) DeleteRange(_, _ []byte) {}

// benchMachine is a machine with one connection, the queue "q" and a consumer on link 1. It reuses its buffers, so
// that a benchmark counts only the machine's own allocations.
type benchMachine struct {
	*Machine
	tb            testing.TB
	out           Changes
	conn          command.ConnID
	epoch         command.Epoch
	index, number uint64
	now           int64
	buf           []byte
	effects       []command.Effect // of the last entry
}

func newBenchMachine(tb testing.TB, out Changes) *benchMachine {
	m := &benchMachine{Machine: New(1), tb: tb, out: out, now: 1}
	m.system(&command.ClusterInit{Timeline: 1, Voters: []command.NodeID{1}, Level: command.Level})
	m.system(&command.NodeUp{Node: 1, Nonce: [16]byte{1}, Announcement: command.Announcement{Level: command.Level}})
	m.epoch, _ = m.Epoch(1)
	m.apply(command.Append(nil, &command.ConnOpen{Local: 1, Principal: "p", ContainerID: "c"}))
	m.conn = m.effects[0].Detail.(*command.ConnOpened).Conn
	m.apply(command.Append(nil, &command.LinkOpen{Conn: m.conn, Link: 1, Address: "q", Create: true}))
	return m
}

// apply applies encoded commands as node 1's next record.
func (m *benchMachine) apply(body []byte) {
	m.number++
	m.applyOne(command.Record{Node: 1, Epoch: m.epoch, Number: m.number, Body: body})
}

func (m *benchMachine) system(c command.Command) {
	m.applyOne(command.Record{Body: command.Append(nil, c)})
}

func (m *benchMachine) applyOne(r command.Record) {
	m.index++
	m.buf = command.AppendRecord(command.AppendEntry(m.buf[:0], command.EntryHeader{Wall: m.now, Uptime: m.now}), r)
	var err error
	if m.effects, err = m.Apply(m.index, m.buf, m.out, m.effects[:0]); err != nil {
		m.tb.Fatal(err)
	}
}

// BenchmarkMessage measures sending, delivering and settling one message of 1 KB, in entries of 64. Priorities
// or groups should add at most a quarter to the cost of a plain message.
func BenchmarkMessage(b *testing.B) {
	body := make([]byte, 1024)
	for _, kind := range []struct {
		name    string
		message func(i int) []byte
	}{
		{"plain", func(int) []byte { return grouped("", false, body) }},
		{"priorities", func(i int) []byte { return withPriority(grouped("", false, body), uint8(i%10)) }},
		{"groups", func(i int) []byte { return grouped(fmt.Sprint("group-", i), false, body) }},
	} {
		b.Run(kind.name, func(b *testing.B) { benchmarkMessage(b, kind.message) })
	}
}

// benchmarkMessage uses two competing consumers.
func benchmarkMessage(b *testing.B, message func(i int) []byte) {
	const batch = 64
	m := newBenchMachine(b, discard{})
	var sends, record []byte
	for i := range batch {
		sends = command.Append(sends, &command.Send{Conn: m.conn, Link: 9, Request: 1, Address: "q", Message: message(i)})
	}
	var allow []byte
	settles := []*command.Settle{1: {Link: 1}, 2: {Link: 2}}
	for _, s := range settles[1:] {
		s.Conn, s.Disposition.Outcome = m.conn, command.Accepted
		allow = command.Append(allow, &command.Allow{Conn: m.conn, Link: s.Link, Messages: batch / 2, Bytes: 1 << 30})
	}
	m.apply(command.Append(nil, &command.LinkOpen{Conn: m.conn, Link: 2, Address: "q"}))
	b.ReportAllocs()
	for i := 0; b.Loop(); i++ {
		if i%batch != 0 {
			continue
		}
		m.apply(sends)
		m.apply(allow)
		settles[1].Refs, settles[2].Refs = settles[1].Refs[:0], settles[2].Refs[:0]
		for j := range m.effects {
			if e := &m.effects[j]; e.Kind == command.EffectDeliver {
				settles[e.Link].Refs = append(settles[e.Link].Refs, e.Ref)
			}
		}
		if n := len(settles[1].Refs) + len(settles[2].Refs); n != batch {
			b.Fatal(n)
		}
		record = command.Append(command.Append(record[:0], settles[1]), settles[2])
		m.apply(record)
	}
}

// BenchmarkTransfer measures a transaction that receives one message and sends one, in entries of 16.
func BenchmarkTransfer(b *testing.B) { benchmarkTransfer(b, newBenchMachine(b, discard{})) }

// BenchmarkRecordedTransfer is BenchmarkTransfer with a full history, which drops a record for each new one.
func BenchmarkRecordedTransfer(b *testing.B) {
	m := newBenchMachine(b, discard{})
	m.apply(command.Append(nil, &command.PolicyPut{Pattern: "q", Values: []command.PolicyValue{
		number(command.History, hour), number(command.HistoryBytes, 16<<20),
	}}))
	benchmarkTransfer(b, m)
}

func benchmarkTransfer(b *testing.B, m *benchMachine) {
	const batch = 16
	body := make([]byte, 1024)
	var record []byte
	for range batch {
		record = command.Append(record, &command.Send{Conn: m.conn, Link: 2, Address: "q", Message: body})
	}
	m.apply(command.Append(record, &command.Allow{Conn: m.conn, Link: 1, Messages: 1 << 20, Bytes: 1 << 32}))
	var refs []command.DeliveryRef
	b.ReportAllocs()
	for i := 0; b.Loop(); i++ {
		if i%batch != 0 {
			continue
		}
		refs = refs[:0]
		for j := range m.effects {
			if m.effects[j].Kind == command.EffectDeliver {
				refs = append(refs, m.effects[j].Ref)
			}
		}
		record = record[:0]
		for _, ref := range refs {
			record = command.Append(record, &command.Commit{
				Conn: m.conn, Request: 1, Operations: 2, Counted: 2,
				Sends:   []command.TxSend{{Address: "q", Message: body}},
				Settles: []command.TxSettle{{Link: 1, Ref: ref, Settled: true, Disposition: command.Disposition{Outcome: command.Accepted}}},
			})
		}
		m.apply(command.Append(record, &command.Allow{Conn: m.conn, Link: 1, Messages: batch, Bytes: 1 << 20}))
	}
}

// BenchmarkBacklog measures the memory and garbage collection time of a million messages, before and after a
// tenth of them are delivered.
func BenchmarkBacklog(b *testing.B) {
	const n = 1_000_000
	for b.Loop() {
		before := heapInUse()
		m := newBenchMachine(b, discard{})
		sends := bytes.Repeat(command.Append(nil,
			&command.Send{Conn: m.conn, Link: 2, Address: "q", Message: make([]byte, 100)}), 1000)
		for range n / 1000 {
			m.apply(sends)
		}
		b.ReportMetric(float64(heapInUse()-before)/n, "B/message")
		for range n / 10 / 5000 {
			m.apply(command.Append(nil, &command.Allow{Conn: m.conn, Link: 1, Messages: 5000, Bytes: 1 << 32}))
		}
		b.ReportMetric(float64(heapInUse()-before)/n, "B/message+10%held")
		start := time.Now()
		runtime.GC()
		b.ReportMetric(float64(time.Since(start).Milliseconds()), "gc-ms")
		runtime.KeepAlive(m.Machine)
	}
}

func heapInUse() uint64 {
	runtime.GC()
	runtime.GC() // a sync.Pool keeps its objects through one collection, such as those that have matched -run
	var s runtime.MemStats
	runtime.ReadMemStats(&s)
	return s.HeapAlloc
}

// sliceDisk keeps the message keys in the order written, which is ascending if they all belong to one queue.
type sliceDisk struct {
	discard
	keys, values [][]byte
}

func (d *sliceDisk) Insert(key, value []byte) { d.Put(key, value) }

func (d *sliceDisk) Put(key, value []byte) {
	if key[2] == keys.Message {
		d.keys = append(d.keys, append([]byte(nil), key...))
		d.values = append(d.values, append([]byte(nil), value...))
	}
}

func BenchmarkLoad(b *testing.B) {
	const n = 200_000
	d := &sliceDisk{}
	rest := newDisk()
	m := newBenchMachine(b, rest)
	sends := bytes.Repeat(command.Append(nil,
		&command.Send{Conn: m.conn, Link: 2, Address: "q", Message: make([]byte, 100)}), 1000)
	m.out = d
	for range n / 1000 {
		m.apply(sends)
	}
	b.ReportAllocs()
	for b.Loop() {
		loaded, err := Load(1, func(yield func(k, v []byte) bool) {
			rest.records(1)(yield)
			for i := range d.keys {
				if !yield(d.keys[i], d.values[i]) {
					return
				}
			}
		})
		if err != nil || loaded.store.messages.Len() != n {
			b.Fatal(err, loaded.store.messages.Len())
		}
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/n, "ns/message")
}

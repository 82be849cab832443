//go:build unix

package commands

import (
	"fmt"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/oncetest"
)

// BenchmarkSelectorGrowth compares the CPU time of an operation on two addresses, of which one is ten times as large.
// The time is that of three nodes and their client together. Each iteration measures one pair, and the results are
// medians, so run it with -benchtime 5x.
func BenchmarkSelectorGrowth(b *testing.B) {
	for _, tt := range []struct {
		name    string
		size    int
		prepare func(load selectorLoad, size int) (operation func(n int))
	}{
		{"reply", 10_000, selectorLoad.staleReplies},
		{"topic", 1_000, selectorLoad.subscriptions},
		{"queue", 1_000, selectorLoad.consumers},
	} {
		b.Run(tt.name, func(b *testing.B) {
			load := selectorLoad{b, oncetest.New(b, 3).URLs()}
			onSmall, onLarge := tt.prepare(load, tt.size), tt.prepare(load, 10*tt.size)
			load.measure(onSmall) // the first request builds the index
			load.measure(onLarge)
			var small, large, ratios []float64
			for b.Loop() {
				x, y := load.measure(onSmall), load.measure(onLarge)
				small = append(small, x)
				large = append(large, y)
				ratios = append(ratios, y/x)
			}
			for unit, values := range map[string][]float64{"small-cpu-ms": small, "large-cpu-ms": large, "ratio": ratios} {
				slices.Sort(values)
				b.ReportMetric(values[len(values)/2], unit)
			}
		})
	}
}

type selectorLoad struct {
	*testing.B
	urls string
}

func (l selectorLoad) check(err error) {
	l.Helper()
	if err != nil {
		l.Fatal(err)
	}
}

// measure returns the CPU time of one operation in ms.
func (l selectorLoad) measure(operation func(n int)) float64 {
	const operations = 200
	before := l.cpuTime()
	for n := range operations {
		operation(n)
	}
	return (l.cpuTime() - before).Seconds() * 1000 / operations
}

func (l selectorLoad) cpuTime() time.Duration {
	var usage syscall.Rusage
	l.check(syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

func (l selectorLoad) session() *oncemq.Session {
	client, err := oncemq.Dial(l.Context(), l.urls, nil)
	l.check(err)
	l.Cleanup(func() { _ = client.Close(l.Context()) })
	s, err := client.OpenSession(l.Context(), nil)
	l.check(err)
	return s
}

func (l selectorLoad) sender(address string) *oncemq.Sender {
	out, err := l.session().NewSender(l.Context(), address, nil)
	l.check(err)
	return out
}

func (l selectorLoad) receiver(s *oncemq.Session, address string, id int) *oncemq.Receiver {
	selector := fmt.Sprintf("JMSCorrelationID = '%d'", id)
	in, err := s.NewReceiver(l.Context(), address, &oncemq.ReceiverOptions{Selector: selector, Prefetch: 1})
	l.check(err)
	return in
}

func (l selectorLoad) take(in *oncemq.Receiver) {
	d, err := in.Receive(l.Context())
	l.check(err)
	l.check(d.Accept(l.Context()))
}

func correlated(id int) *oncemq.Message {
	return &oncemq.Message{CorrelationID: fmt.Sprint(id), Value: "reply"}
}

// staleReplies fills a queue. Its operation sends another message, and takes that with a new consumer.
func (l selectorLoad) staleReplies(size int) func(int) {
	queue := fmt.Sprint("replies", size)
	s, out := l.session(), l.sender(queue)
	var receipts []*oncemq.Receipt
	for id := range size {
		r, err := out.SendAsync(l.Context(), correlated(id))
		l.check(err)
		receipts = append(receipts, r)
	}
	for _, r := range receipts {
		l.check(r.Wait(l.Context()))
	}
	return func(n int) {
		l.check(out.Send(l.Context(), correlated(size+n)))
		in := l.receiver(s, queue, size+n)
		l.take(in)
		l.check(in.Close(l.Context()))
	}
}

func (l selectorLoad) subscriptions(size int) func(int) { return l.listeners("topic://devices", size) }
func (l selectorLoad) consumers(size int) func(int)     { return l.listeners("devices", size) }

// listeners attaches consumers with a selector each. Its operation passes a message to one of them.
func (l selectorLoad) listeners(prefix string, size int) func(int) {
	address := fmt.Sprint(prefix, size)
	var s *oncemq.Session
	var all []*oncemq.Receiver
	for id := range size {
		if id%100 == 0 {
			s = l.session()
		}
		all = append(all, l.receiver(s, address, id))
	}
	out := l.sender(address)
	return func(n int) {
		l.check(out.Send(l.Context(), correlated(n)))
		l.take(all[n])
	}
}

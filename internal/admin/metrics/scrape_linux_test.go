package metrics

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/testing/statetest"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

func scrape(tb testing.TB, m *Metrics, n *statetest.Node) string {
	s := Look(&n.Machine.View, time.UnixMilli(n.Now), 5*time.Minute)
	s.Choose(nil, 1000)
	w := httptest.NewRecorder()
	m.Serve(w, httptest.NewRequestWithContext(tb.Context(), http.MethodGet, "/metrics", nil), &Node{}, s)
	return w.Body.String()
}

func connect(n *statetest.Node) command.ConnID {
	return n.Apply(&command.ConnOpen{Local: 1, Principal: "u", ContainerID: "c"})[0].Detail.(*command.ConnOpened).Conn
}

// A series without the name would fire a second alert.
func TestAllStallsOfAListedSubscriptionHaveItsName(t *testing.T) {
	n := statetest.New(command.Level)
	n.Apply(&command.SubscriptionDeclare{
		Requester: command.Requester{Conn: connect(n), Request: 1}, Topic: "t", Create: true,
		SubscriptionName: command.SubscriptionName{Name: "s", Durable: true},
	})
	n.Apply(&command.Publish{Address: "t", Message: message.AppendAMQPValue(nil, "m")})
	n.Now += time.Hour.Milliseconds()
	if text := scrape(t, New(), n); strings.Count(text, `subscription="s"} 3600`) != 3 { // unread, behind and stopped
		t.Error(text)
	}
}

// BenchmarkScrape reports the CPU time of a scrape, when all messages have been due for an hour.
func BenchmarkScrape(b *testing.B) {
	for _, load := range []backlog{
		{name: "empty queues", queues: 10_000},
		{name: "stalled queues", queues: 10_000, batches: 1, batch: 3},
		{name: "million", queues: 1, batches: 1000, batch: 1000},
		{name: "delayed million", queues: 1, batches: 1000, batch: 1000, delay: 1000},
		{name: "prefetched tenth", queues: 1, batches: 1000, batch: 1000, consumers: 100},
	} {
		b.Run(load.name, func(b *testing.B) {
			m, n := New(), load.build()
			before := cpuTime(b)
			for b.Loop() {
				scrape(b, m, n)
			}
			b.ReportMetric(float64((cpuTime(b)-before).Microseconds())/float64(b.N), "cpu-µs/op")
			q, _ := n.Machine.Watch("q0", n.Now)
			b.ReportMetric(float64(q.Depth-q.Delayed), "due")
			b.ReportMetric(float64(q.InFlight), "held")
		})
	}
}

// backlog describes equal queues. delay is in ms, and each consumer of the first queue prefetches 1,000 messages.
type backlog struct {
	name                   string
	queues, batches, batch int
	delay                  int64
	consumers              uint32
}

func (load backlog) build() *statetest.Node {
	n := statetest.New(command.Level)
	n.CacheBytes = 16 << 20
	n.Reload()
	conn := connect(n)
	delay := message.Map{{Key: message.Symbol("x-opt-delivery-delay"), Value: load.delay}}
	payload := message.AppendAMQPValue(message.AppendMessageAnnotations(nil, delay), "m")
	for i := range load.queues {
		name := fmt.Sprint("q", i)
		n.Apply(&command.QueueCreate{Name: name})
		for range load.batches {
			n.Apply(slices.Repeat([]command.Command{&command.Publish{Address: name, Message: payload}}, load.batch)...)
		}
	}
	for link := uint32(1); link <= load.consumers; link++ {
		n.Apply(&command.LinkOpen{Conn: conn, Link: link, Name: fmt.Sprint(link), Address: "q0"},
			&command.Allow{Conn: conn, Link: link, Messages: 1000, Bytes: 1 << 20})
	}
	n.Now += load.delay + time.Hour.Milliseconds()
	for n.Due() {
		n.Tick()
	}
	runtime.GC() // the garbage of building is not the scrape's
	return n
}

func cpuTime(b *testing.B) time.Duration {
	var usage syscall.Rusage
	testkit.Must(b, syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

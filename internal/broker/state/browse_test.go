package state

import (
	"fmt"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// browseAll reads a whole queue, limit messages at a time.
func (b *testBroker) browseAll(queue string, limit int) (bodies string) {
	b.Helper()
	var inc command.Incarnation
	after := uint64(0)
	for range 1000 {
		list, of, next, more, ok := b.m.Browse(nil, queue, inc, after, limit, nil)
		if !ok || len(list) > limit {
			b.Fatalf("ok %v, %d messages of %d", ok, len(list), limit)
		}
		for _, x := range list {
			if x.Position <= after {
				b.Fatalf("position %d after %d", x.Position, after)
			}
			body, found, err := ReadMessage(nil, testGroup, of, x.Position, b.disk.get)
			if !found || err != nil {
				b.Fatalf("position %d: %v, %v", x.Position, found, err)
			}
			bodies += string(body)
			if x.Held {
				bodies += "!"
			}
			if x.Overlay != nil {
				bodies += "+"
			}
			after = x.Position
		}
		inc, after = of, next
		if !more {
			return bodies
		}
	}
	b.Fatal("browsing never ends")
	return ""
}

// Browse lists each message of a queue once and in order, including held ones, and changes nothing.
func TestBrowse(t *testing.T) {
	b := newBroker(t)
	b.do(1, &command.QueueCreate{Name: "q"})
	p := b.connect(1, "app")
	p.send("q", "a", "b", "c", "d", "e")
	p.receiver(1, "q", 2)
	refs := b.refs()
	before := b.m.dump()
	for most := 1; most < 7; most++ {
		if got := b.browseAll("q", most); got != "a!b!cde" {
			t.Errorf("%d at a time: %s", most, got)
		}
	}
	if after := b.m.dump(); after != before {
		t.Error("browsing has changed something")
	}
	p.settle(1, command.Accepted, refs[1])
	p.do(1, &command.Settle{Conn: p.id, Link: 1, Request: p.next(), Refs: refs[:1], Disposition: command.Disposition{Outcome: command.Rejected}})
	p.do(1, &command.LinkEnd{Conn: p.id, Link: 1, Closed: true})
	b.tick(0)
	if got := b.browseAll("q", 2); got != "cde" {
		t.Errorf("left are %s", got)
	}
	if got := b.browseAll("DLQ.q", 2); got != "a+" {
		t.Errorf("dead letters: %s", got)
	}
	if _, _, _, _, ok := b.m.Browse(nil, "q", 1, 0, 5, nil); ok {
		t.Error("another incarnation of the queue was browsed")
	}
	if _, _, _, _, ok := b.m.Browse(nil, "none", 0, 0, 5, nil); ok {
		t.Error("a missing queue was browsed")
	}
}

// Purged messages disappear from Browse at once, however long the job takes to drop them.
func TestBrowsePurged(t *testing.T) {
	b := newBroker(t)
	b.noTwin = true
	b.do(1, &command.QueueCreate{Name: "q"})
	p := b.connect(1, "app")
	for range 200 {
		p.send("q", "x", "y")
	}
	b.m.entry.maxSteps, b.m.entry.minSteps = 20, 10
	p.do(1, &command.QueuePurge{Request: 1, Name: "q"})
	p.send("q", "z")
	if got := b.browseAll("q", 10); got != "z" {
		t.Errorf("after a purge: %.40s", got)
	}
}

// sliceAll reads a queue as a browser does. It also returns the number of slices, and the steps of the most
// expensive one.
func (b *testBroker) sliceAll(q command.Browse) (texts []string, slices, maxSteps int) {
	b.Helper()
	x, err := NewBrowser(q)
	if err != nil {
		b.Fatal(err)
	}
	for range 100_000 {
		s, steps := b.m.Slice(x)
		slices, maxSteps = slices+1, max(maxSteps, steps)
		if len(s.Messages) > min(q.Limit, command.MaxBrowsed) || s.Link != q.Link || s.Sequence != q.Sequence ||
			s.Incarnation == 0 {
			b.Fatalf("%d messages, link %d, turn %d, incarnation %d", len(s.Messages), s.Link, s.Sequence, s.Incarnation)
		}
		for _, m := range s.Messages {
			body, found, err := ReadMessage(nil, testGroup, s.Incarnation, m.Position, b.disk.get)
			if !found || err != nil {
				b.Fatalf("position %d: %v, %v", m.Position, found, err)
			}
			texts = append(texts, string(body[len(body)-3:]))
		}
		x.Incarnation, x.After = s.Incarnation, s.Next
		if !s.More {
			return texts, slices, maxSteps
		}
	}
	b.Fatal("browsing never ends")
	return nil, 0, 0
}

// prioritised returns a message with a priority.
func prioritised(priority byte, body string) string {
	return string(withPriority([]byte(plainNote(body)), priority))
}

// A browser sees the messages that arrive while it is reading or after it has reached the end, whatever their
// priority.
func TestBrowsePriorities(t *testing.T) {
	b := newBroker(t)
	b.do(1, &command.QueueCreate{Name: "q"})
	p := b.connect(1, "app")
	p.send("q", prioritised(4, "4.1"), prioritised(4, "4.2"), prioritised(0, "0.1"))
	x, err := NewBrowser(command.Browse{Queue: "q", Limit: 1})
	if err != nil {
		t.Fatal(err)
	}
	next := func() string {
		s, _ := b.m.Slice(x)
		x.After = s.Next
		if len(s.Messages) == 0 {
			if s.More {
				t.Error("More is set on an empty slice")
			}
			return ""
		}
		body, _, _ := ReadMessage(nil, testGroup, s.Incarnation, s.Messages[0].Position, b.disk.get)
		return string(body[len(body)-3:])
	}
	for _, step := range []struct {
		send byte // priority of a message to send first
		body string
		want []string
	}{
		{want: []string{"4.1"}},
		{9, "9.1", []string{"9.1", "4.2", "0.1", ""}},
		{5, "5.1", []string{"5.1", ""}},
		{9, "9.2", []string{"9.2", "", ""}},
		{4, "4.3", []string{"4.3", ""}},
	} {
		if step.body != "" {
			p.send("q", prioritised(step.send, step.body))
		}
		for _, want := range step.want {
			if got := next(); got != want {
				t.Errorf("after %q comes %q, want %q", step.body, got, want)
			}
		}
	}
}

// A browser's selector sees each message's head and current delivery-count. The work of one slice is bounded
// even if nothing matches.
func TestBrowseSelected(t *testing.T) {
	b := newBroker(t)
	b.noTwin = true
	b.do(1, &command.QueueCreate{Name: "q"})
	p := b.connect(1, "app")
	var bodies []string
	for i := range 3000 {
		colour := 1
		if i%1000 == 7 {
			colour = 2
		}
		bodies = append(bodies, string(coloured(fmt.Sprintf("%03d", i/10), colour)))
	}
	p.send("q", bodies...)
	q := command.Browse{Link: 3, Sequence: 4, Queue: "q", Limit: 1000, Filter: parsed(t, "colour = 2")}
	texts, slices, most := b.sliceAll(q)
	if fmt.Sprint(texts) != "[000 100 200]" || slices < 3 || most > browseSteps+matchSteps+2 {
		t.Errorf("%q in %d slices of at most %d steps", texts, slices, most)
	}
	q.Filter = nil
	if texts, slices, most = b.sliceAll(q); len(texts) != 3000 || slices != 12 || most > command.MaxBrowsed+1 {
		t.Errorf("%d messages in %d slices of at most %d steps", len(texts), slices, most)
	}
	q.Filter = parsed(t, "JMSXDeliveryCount > 1")
	if texts, _, _ = b.sliceAll(q); len(texts) != 0 {
		t.Errorf("delivered twice: %q", texts)
	}
	p.receiver(1, "q", 2)
	refs := b.refs()
	p.do(1, &command.Settle{Conn: p.id, Link: 1, Request: p.next(), Refs: refs[:1], Disposition: command.Disposition{Outcome: command.Modified, Failed: true}})
	if texts, _, _ = b.sliceAll(q); fmt.Sprint(texts) != "[000]" {
		t.Errorf("delivered twice: %q", texts)
	}
	if _, err := NewBrowser(command.Browse{Filter: []byte{0xff}}); err == nil {
		t.Error("a malformed filter was accepted")
	}
	none, _ := NewBrowser(command.Browse{Queue: "none", Limit: 1})
	if s, steps := b.m.Slice(none); s.Incarnation != 0 || s.More || steps == 0 {
		t.Errorf("of no queue: %+v, %d steps", s, steps)
	}
}

// An expired message is hidden even before it is dropped, unless a consumer holds it.
func TestBrowseExpired(t *testing.T) {
	b := newBroker(t)
	b.do(1, &command.QueueCreate{Name: "q"})
	p := b.connect(1, "app")
	ttl := func(body string) string {
		return string(append(section(sectionHeader, 0xc0, 5, 3, 0x40, 0x40, 0x52, 9), section(0x77, text8(body)...)...))
	}
	p.send("q", ttl("a"), ttl("b"), "c")
	p.receiver(1, "q", 1)
	seen := func() (n int) {
		list, _, _, _, _ := b.m.Browse(nil, "q", 0, 0, 5, nil)
		return len(list)
	}
	before := seen()
	b.m.cluster.wall.now += 1000 // no entry is applied, so nothing is dropped
	if after := seen(); before != 3 || after != 2 {
		t.Errorf("%d messages, and %d when two have expired of which one is held", before, after)
	}
}

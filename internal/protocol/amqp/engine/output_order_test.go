package engine

import (
	"strconv"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// Otherwise a client would take a node for dead while it applies a slow commit.
func TestHeartbeatReleasesLazyOutput(t *testing.T) {
	p, _, ds := receivedN(t, 1)
	ds[0].DisposeLazily(&amqp.Accepted{}, true)
	p.c.Heartbeat()
	if p.c.OnlyLazyOutput() {
		t.Error("the output may still be held back")
	}
}

func TestLargeDeliveriesOfSeveralSessionsAreNotInterleaved(t *testing.T) {
	const sessions, size = 4, 10_000
	sender := New(Config{MaxFrameSize: 512, OutputLimit: 512})
	receiver := New(Config{Server: true, MaxPartialBytes: size})
	testkit.Must(t, sender.Open(*amqp.NewOpen("sender")))
	received := 0
	answer := func(ev Event) {
		switch ev.Kind {
		case Opened:
			testkit.Must(t, receiver.Open(*amqp.NewOpen("receiver")))
		case SessionBegun:
			testkit.Must(t, ev.Session.Begin(*amqp.NewBegin()))
		case LinkAttached:
			testkit.Must(t, ev.Link.Accept(amqp.Attach{Source: &amqp.Source{}, Target: &amqp.Target{}}))
			testkit.Must(t, ev.Link.SetCredit(1, false))
		case Received:
			received++
		default:
		}
	}
	exchange := func() {
		var now time.Time
		for sender.HasOutput() {
			for b := sender.TakeOutput(nil, now); len(b) > 0; {
				n, err := receiver.Input(b, now)
				testkit.Must(t, err)
				b = b[n:]
				for ev, ok := receiver.Next(); ok; ev, ok = receiver.Next() {
					answer(ev)
				}
			}
			_, err := sender.Input(receiver.TakeOutput(nil, now), now)
			testkit.Must(t, err)
			for more := true; more; {
				_, more = sender.Next()
			}
		}
	}
	exchange()
	var links []*Link
	for i := range sessions {
		s, err := sender.Begin(*amqp.NewBegin())
		testkit.Must(t, err)
		exchange()
		attach := amqp.NewAttach(strconv.Itoa(i), amqp.RoleSender)
		attach.Source, attach.Target = &amqp.Source{}, &amqp.Target{}
		l, err := s.Attach(*attach)
		testkit.Must(t, err)
		exchange()
		links = append(links, l)
	}
	for _, l := range links {
		_, err := l.Send(Transfer{Tag: []byte("1"), Payload: [][]byte{make([]byte, size)}})
		testkit.Must(t, err)
	}
	exchange()
	if received != sessions {
		t.Errorf("%d of %d messages arrived", received, sessions)
	}
}

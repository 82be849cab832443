package engine

import (
	"flag"
	"os"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

var rewrite = flag.Bool("rewrite", false, "rewrite testdata/*.txt instead of comparing")

// transcript replays the recorded frames of a real client, with the test playing the broker. Each line of its
// log is a frame from the client (>), an event (!), or a frame from the broker (<).
type transcript struct {
	*rawPeer
	log   strings.Builder
	links map[string]*Link
	got   []*Delivery // the received deliveries
	sent  []*Delivery
}

func replay(t *testing.T, name string, cfg Config, script func(*transcript)) {
	t.Helper()
	s := &transcript{rawPeer: newRawPeer(t, cfg), links: map[string]*Link{}}
	script(s)
	file := "testdata/" + name + ".txt"
	if *rewrite {
		testkit.Must(t, os.WriteFile(file, []byte(s.log.String()), 0o644))
	}
	want, err := os.ReadFile(file)
	testkit.Must(t, err)
	if got := s.log.String(); got != string(want) {
		t.Fatalf("%s differs (see -rewrite):\n%s\nwant:\n%s", file, got, want)
	}
}

// clientSends passes the client's frames in one write, and gives the routine answers.
func (s *transcript) clientSends(channel uint16, frames ...amqp.Frame) {
	s.t.Helper()
	var b []byte
	for _, f := range frames {
		f.Channel = channel
		s.log.WriteString("> " + showFrame(f) + "\n")
		b = amqp.AppendFrame(b, channel, f.Body, f.Payload)
	}
	for len(b) > 0 {
		n := s.input(b)
		b = b[n:]
		for ev, ok := s.c.Next(); ok; ev, ok = s.c.Next() {
			s.log.WriteString("! " + show(ev) + "\n")
			s.answer(ev)
		}
	}
	s.write()
}

func (s *transcript) answer(ev Event) {
	switch ev.Kind {
	case Opened:
		_ = s.c.Open(amqp.Open{ContainerID: "us"})
	case SessionBegun:
		_ = ev.Session.Begin(amqp.Begin{})
	case LinkAttached:
		s.links[ev.Link.Name()] = ev.Link
		_ = ev.Link.Accept(*ev.Attach)
		if ev.Link.Role() == amqp.RoleReceiver {
			_ = ev.Link.SetCredit(100, false)
		}
	case Received:
		s.got = append(s.got, ev.Delivery)
	case LinkDetached:
		_ = ev.Link.Detach(ev.Closed, nil)
	case SessionEnded:
		_ = ev.Session.End(nil)
	case Closed:
		_ = s.c.Close(nil)
	}
}

// write logs the broker's output.
func (s *transcript) write() {
	s.t.Helper()
	for _, f := range s.frames() {
		s.log.WriteString("< " + f + "\n")
	}
}

func (s *transcript) deliver(link, tag string) {
	s.t.Helper()
	s.sent = append(s.sent, mustSend(s.t, s.links[link], tag, "m"))
	s.write()
}

func frame(p amqp.Performative) amqp.Frame { return amqp.Frame{Body: p} }

func xfer(handle, id uint32, tag string, state amqp.DeliveryState, payload string) amqp.Frame {
	return amqp.Frame{Body: &amqp.Transfer{Handle: handle, DeliveryID: u(id), DeliveryTag: []byte(tag), MessageFormat: u(0), State: state}, Payload: []byte(payload)}
}

func attach(name string, handle uint32, role amqp.Role) amqp.Frame {
	a := amqp.NewAttach(name, role)
	a.Handle, a.SenderSettleMode = handle, amqp.SenderSettleUnsettled
	a.Source, a.Target = &amqp.Source{}, &amqp.Target{}
	return frame(a)
}

func settled(first uint32, isSettled bool, state amqp.DeliveryState) amqp.Frame {
	return frame(&amqp.Disposition{Role: amqp.RoleReceiver, First: first, Settled: isSettled, State: state})
}

// python-proton 0.37 commits. It pipelines everything up to the first Flow, and does not settle transactional
// dispositions before the discharge.
func TestProtonCommit(t *testing.T) {
	replay(t, "proton-commit", Config{Server: true}, func(s *transcript) {
		tx := &amqp.TransactionalState{TxnID: []byte("tx1")}
		ack := &amqp.TransactionalState{TxnID: []byte("tx1"), Outcome: &amqp.Accepted{}}
		s.clientSends(0, frame(amqp.NewOpen("628ff480")),
			frame(&amqp.Begin{IncomingWindow: 1<<31 - 1, OutgoingWindow: 1<<31 - 1, HandleMax: amqp.DefaultHandleMax}),
			attach("q", 0, amqp.RoleReceiver), attach("out", 1, amqp.RoleSender), attach("txn-ctrl", 2, amqp.RoleSender),
			frame(&amqp.Flow{IncomingWindow: 1<<31 - 1, OutgoingWindow: 1<<31 - 1, Handle: u(0), DeliveryCount: u(0), LinkCredit: u(3)}))
		for _, tag := range []string{"1", "2", "3"} {
			s.deliver("q", tag)
		}
		s.clientSends(0, xfer(2, 0, "1", nil, "declare"), frame(&amqp.Flow{
			NextIncomingID: u(3), IncomingWindow: 1<<31 - 1, NextOutgoingID: 1,
			OutgoingWindow: 1<<31 - 1, Handle: u(0), DeliveryCount: u(3), LinkCredit: u(2),
		}))
		s.got[0].Dispose(&amqp.Declared{TxnID: []byte("tx1")}, true)
		s.write()
		s.clientSends(0, xfer(1, 1, "1", tx, "hello"), settled(0, false, ack), settled(1, false, ack),
			xfer(2, 2, "2", nil, "discharge"))
		s.got[1].Dispose(ack, true)
		s.sent[0].Dispose(nil, true)
		s.sent[1].Dispose(nil, true)
		s.got[2].Dispose(&amqp.Accepted{}, true)
		s.write()
		s.clientSends(0, frame(&amqp.Close{}))
	})
}

// Qpid JMS 2.10 rolls back. It sends two settled transactional accepts and a drain, and then the rollback and
// the next declare in one write. It releases its prefetched messages afterwards, the last one after it has
// closed the link.
func TestQpidRollback(t *testing.T) {
	replay(t, "qpid-rollback", Config{Server: true}, func(s *transcript) {
		ack := &amqp.TransactionalState{TxnID: []byte("tx1"), Outcome: &amqp.Accepted{}}
		flow := func(in, count, credit uint32, drain bool) amqp.Frame {
			return frame(&amqp.Flow{
				NextIncomingID: u(in), IncomingWindow: 2047, NextOutgoingID: 2, OutgoingWindow: 1<<31 - 1,
				Handle: u(1), DeliveryCount: u(count), LinkCredit: u(credit), Drain: drain,
			})
		}
		s.clientSends(0, frame(amqp.NewOpen("ID:a934aafb:1")))
		begin := &amqp.Begin{NextOutgoingID: 1, IncomingWindow: 2047, OutgoingWindow: 1<<31 - 1, HandleMax: 65535}
		s.clientSends(0, frame(begin))
		s.clientSends(1, frame(begin))
		s.clientSends(1, attach("coordinator", 0, amqp.RoleSender))
		s.clientSends(1, xfer(0, 0, "\x00", nil, "declare"))
		s.got[0].Dispose(&amqp.Declared{TxnID: []byte("tx1")}, true)
		s.clientSends(1, attach("receiver", 1, amqp.RoleReceiver))
		s.clientSends(1, flow(0, 0, 1000, false))
		for _, tag := range []string{"1", "2", "3", "4"} {
			s.deliver("receiver", tag)
		}
		s.clientSends(1, settled(0, true, ack), settled(1, true, ack))
		s.clientSends(1, flow(4, 4, 996, true))
		s.links["receiver"].Drained()
		s.write()
		s.clientSends(1, xfer(0, 1, "\x01", nil, "discharge"), xfer(0, 2, "\x02", nil, "declare"))
		s.got[2].Dispose(&amqp.Declared{TxnID: []byte("tx2")}, true)
		s.got[1].Dispose(&amqp.Accepted{}, true)
		s.write()
		s.clientSends(1, settled(2, true, &amqp.Released{}))
		s.clientSends(1, flow(4, 1000, 1000, false))
		s.clientSends(1, frame(&amqp.Detach{Handle: 1, Closed: true}))
		s.clientSends(1, settled(3, true, &amqp.Released{}))
		s.clientSends(0, frame(&amqp.Close{}))
	})
}

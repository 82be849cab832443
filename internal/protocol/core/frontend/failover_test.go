package frontend

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/protocol/core"
	"github.com/oncemq/oncemq/internal/testing/gatewaytest"
)

// failOver creates a session again on a new connection, and returns what the broker says on its channel meanwhile.
func (r *rig) failOver(old *channel) (*channel, []core.Packet) {
	r.t.Helper()
	s, err := r.connect(old.c.version).restore(old)
	r.ok(err)
	return s, s.drain()
}

func (r *rig) expectLateAnswer(packets []core.Packet, correlation int64) {
	r.t.Helper()
	if len(packets) != 1 {
		r.t.Fatalf("got %d packets, want one late answer", len(packets))
	}
	if p, ok := packets[0].(*core.OK); !ok || p.Correlation != correlation {
		r.t.Fatalf("got %+v, want OK for call %d", packets[0], correlation)
	}
}

func (r *rig) expectSilence(packets []core.Packet) {
	r.t.Helper()
	if len(packets) > 0 {
		r.t.Fatalf("the broker sent %T %+v", packets[0], packets[0])
	}
}

func TestLateAnswerComesWellBeforeTheSession(t *testing.T) {
	r := newRig(t)
	old := r.session(core.Newest, transacted)
	r.ok(old.send("q", "1", false))
	old.c.wire.Deafen()
	_ = old.commit()
	c := r.connect(core.Newest)
	control := c.channel(core.ChannelControl)
	control.post(&old.request)
	r.expectLateAnswer(c.channel(old.id).drain(), old.correlation)
	r.expectSilence(control.drain())
	r.Wait(longPause)
	created, err := reply[*core.SessionCreated](control)
	r.ok(err)
	if created.Version != old.request.Version {
		t.Errorf("the ticket has changed from %d to %d", old.request.Version, created.Version)
	}
}

func TestLateAnswerIsNeverAnException(t *testing.T) {
	r := newRig(t)
	s := r.session(core.Newest, transacted)
	r.ok(s.send("q", "1", false))
	r.ok(s.commit())
	r.ok(s.send("$bad", "2", false))
	r.fails(s.commit(), core.CodeRolledBack)
	_, packets := r.failOver(s)
	r.expectSilence(packets)
}

func TestLateAnswerToASendNeedsAStoredMessage(t *testing.T) {
	r := newRig(t)
	s := r.session(core.Newest, autoAck)
	for round := range 2 {
		r.ok(s.send("q", "1", true))
		r.ok(s.send("q", "unnumbered", false))
		next, packets := r.failOver(s)
		r.expectLateAnswer(packets, s.correlation)
		for range round + 1 {
			r.fails(next.send("$bad", "2", true), core.CodeNoQueue)
		}
		r.ok(next.send("q", "unnumbered", false))
		s, packets = r.failOver(next)
		r.expectSilence(packets)
	}
}

func TestClientsThatWouldMisreadALateAnswerGetNone(t *testing.T) {
	for _, v := range []core.Version{core.VersionHornetQ, core.VersionArtemis, core.VersionClientID, core.Newest + 1} {
		t.Run(fmt.Sprint(v), func(t *testing.T) {
			r := newRig(t)
			s := r.session(v, transacted)
			r.ok(s.send("q", "1", false))
			r.ok(s.commit())
			_, packets := r.failOver(s)
			r.expectSilence(packets)
			known := v <= core.Newest
			ticketed, fenced := s.request.Version >= firstTicket, s.c.exchange() != nil
			if ticketed != known || fenced != known {
				t.Errorf("the client got version %d; its old connection has ended: %v", s.request.Version, fenced)
			}
		})
	}
}

func TestClientThatRepeatsCorrelationIDsLosesLateAnswers(t *testing.T) {
	r := newRig(t)
	s := r.session(core.Newest, transacted)
	for range 2 {
		s.correlation = core.NoCorrelation
		r.ok(s.send("q", "1", false))
		r.ok(s.commit())
	}
	r.Depth("q", 2)
	_, packets := r.failOver(s)
	if slices.ContainsFunc(packets, func(p core.Packet) bool { return p.(*core.OK).Correlation == s.correlation }) {
		t.Error("the late answer could be taken for that of a third call with the same ID")
	}
}

func TestNewSessionInheritsNothingFromItsChannel(t *testing.T) {
	r := newRig(t)
	first := r.session(core.Newest, autoAck)
	second, err := first.c.open(transacted)
	r.ok(errors.Join(err, second.send("q", "1", false), second.commit()))
	restored, _ := r.failOver(first)
	fresh, err := restored.c.open(transacted)
	r.ok(err)
	if fresh.id != second.id {
		t.Fatalf("the new session has channel %d, want %d", fresh.id, second.id)
	}
	_, packets := r.failOver(fresh)
	r.expectSilence(packets)
}

func TestTicketIsUselessToAnotherUser(t *testing.T) {
	r := newRig(t)
	r.addUser("q", command.Limits{})
	s := r.session(core.Newest, transacted)
	r.ok(errors.Join(s.send("q", "1", false), s.commit()))
	other, err := newClient(r.Connect("alice"), core.Newest).restore(s)
	r.ok(err)
	r.expectSilence(other.drain())
	r.ok(s.c.exchange())
}

func TestTicketThatIsTakenIsDrawnAgain(t *testing.T) {
	t.Parallel()
	p, draws := newProtocol(threeNodes()), uint64(0)
	p.cfg.Random = func() uint64 { draws++; return draws / 5 }
	r := &rig{Broker: gatewaytest.NewBroker(t, p.Codec), t: t}
	first, second := r.session(core.Newest, autoAck), r.session(core.Newest, autoAck)
	r.ok(first.c.exchange())
	if first.request.Version == second.request.Version {
		t.Errorf("both clients have ticket %d", first.request.Version)
	}
}

func TestAcknowledgementFromBeforeAFailoverFailsTheCommit(t *testing.T) {
	r := newRig(t)
	r.fill("q", "1", "2")
	old := r.consumer(core.Newest, transacted, "q")
	stale := r.expect(old, "1", "2")[1]
	s, _ := r.failOver(old)
	r.ok(s.tell(&core.CreateConsumer{Consumer: 1, Queue: "q"}, &core.ConsumerCredit{Consumer: 1, Credits: -1},
		&core.Start{}, ack(stale)))
	r.expect(s, "1*", "2*")
	r.ok(s.send("out", "x", false))
	r.fails(s.commit(), core.CodeRolledBack)
	r.Depth("q", 2)
	r.Depth("out", 0)
}

func TestRestoringNeverRaisesAnException(t *testing.T) {
	r := newRig(t)
	r.fill("q", "1")
	s := r.session(core.Newest, autoAck)
	existing, refused := createQueue("q", "q", core.Anycast), createQueue("q", "q", core.Multicast)
	existing.WantsReply, refused.WantsReply = false, false
	s.post(existing, refused, &core.CreateConsumer{Consumer: 7, Queue: "gone"})
	p, err := reply[*core.DisconnectConsumer](s)
	r.ok(err)
	if p.Consumer != 7 {
		t.Errorf("consumer %d was disconnected", p.Consumer)
	}
	r.expectSilence(s.drain())
}

func TestReattachmentIsRefusedAndFailoverAllowed(t *testing.T) {
	r := newRig(t)
	control := r.connect(core.Newest).channel(core.ChannelControl)
	check, err := ask[*core.CheckFailoverReply](control, &core.CheckFailover{Node: "c-2"})
	r.ok(err)
	reattach, err := ask[*core.ReattachReply](control, &core.Reattach{Name: "s"})
	r.ok(err)
	if !check.OK || reattach.Reattached {
		t.Errorf("got %+v and %+v", check, reattach)
	}
}

// announced describes the announcements and redirects that a client has got.
func announced(c *client) (list []string) {
	for _, packet := range c.channel(core.ChannelPing).drain() {
		switch p := packet.(type) {
		case *core.Topology:
			if p.Exit {
				list = append(list, p.Node+" exit")
			} else if p.Live == nil {
				list = append(list, p.Node+" alone")
			} else {
				list = append(list, fmt.Sprint(p.Node, " ", p.Live.HostPort(), " ", p.Backup.HostPort(), " ", p.Last))
			}
		case *core.Disconnect:
			list = append(list, fmt.Sprint("leave ", p.Node, " for ", p.Target))
		}
	}
	return list
}

func TestTopologyIsARingOfHealthyNodes(t *testing.T) {
	r := newRig(t)
	c := r.connect(core.Newest)
	expect := func(want ...string) {
		t.Helper()
		if got := announced(c); !slices.Equal(got, want) {
			t.Fatalf("got %q, want %q", got, want)
		}
	}
	all := []string{"c-1 n1:5672 n2:5672 false", "c-2 n2:5672 n3:5672 false", "c-3 n3:5672 n1:5672 true"}
	expect(all...)
	_, err := c.open(autoAck)
	r.ok(err)
	expect(all...)
	r.Wait(3 * time.Second)
	expect()
	r.cluster.Members[1].Up = false
	r.TickAll()
	expect("c-2 exit", "c-1 n1:5672 n3:5672 false", "c-3 n3:5672 n1:5672 true")
	r.cluster.Members = r.cluster.Members[:1]
	r.TickAll()
	expect("c-3 exit", "c-1 alone")
}

func TestStandbyIsTheBackupOfTheClientsNodeOnlyIfItsSiteHasNoOther(t *testing.T) {
	r := newRig(t)
	c := r.connect(core.Newest)
	_, err := c.open(autoAck)
	r.ok(err)
	announced(c)
	expect := func(want ...string) {
		t.Helper()
		r.TickAll()
		if got := announced(c); !slices.Equal(got, want) {
			t.Fatalf("got %q, want %q", got, want)
		}
	}
	r.cluster.Members[2].Up = false
	r.cluster.Members[2].Standby = true
	expect("c-3 exit", "c-3-standby n2:5672 n3:5672 false", "c-1 n1:5672 n2:5672 false", "c-2 n2:5672 n1:5672 true")
	r.cluster.Members[1].Up = false
	expect("c-2 exit", "c-1 alone")
	r.cluster.Members = r.cluster.Members[:2]
	r.cluster.Members[1].Standby = true
	expect("c-3-standby exit", "c-1 alone", "c-2-standby n1:5672 n2:5672 true")
}

func TestDrainRedirectsToAHealthyNode(t *testing.T) {
	t.Parallel()
	cluster := threeNodes()
	cluster.Members[1].Up = false
	var codec gateway.Codec
	r := &rig{t: t, Broker: gatewaytest.NewBroker(t, func(c *gateway.Conn) gateway.Codec {
		codec = newProtocol(cluster).Codec(c)
		return codec
	})}
	for _, v := range []core.Version{core.Newest, core.Newest, core.VersionHornetQ} {
		want := "leave c-1 for c-3"
		if v.HornetQ() {
			want = "leave c-1-leaving for " // its own entry must stay, for the backup in it
		}
		c := r.session(v, autoAck).c
		announced(c)
		codec.Closed(nil, true)
		if !slices.Equal(announced(c), []string{want}) {
			t.Errorf("version %d was not told to %s", v, want)
		}
	}
}

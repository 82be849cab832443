package state

import (
	"slices"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/keys"
	"github.com/oncemq/oncemq/internal/message/forward"
)

// The wall clock can be set back. An entry from a leader that does not know of that yet cannot restore the old
// time, and a retention of a day still lasts a day.
func TestSetTime(t *testing.T) {
	const day, year = 24 * 3_600_000, 365 * 24 * 3_600_000
	b := newBroker(t)
	right := b.wall
	b.wall += 10 * year // a clock jumps
	p := b.connectGo(1, "p", 1, 1)
	p.do(1, &command.TokenOpen{Conn: p.id, Request: 1}) // expires a day after its last use
	b.do(2, &command.SetTime{Request: 3, Wall: right, By: "root"})
	if e := b.one(command.EffectCluster); e.Node != 2 || e.Request != 3 || e.Refusal != nil || e.Wall != b.wall {
		t.Fatalf("%+v", e)
	}
	if told := b.kind(command.EffectTimeSet); len(told) != 3 || told[0].Wall != right || told[0].Reason != "root" {
		t.Fatalf("%+v", told)
	}
	if got := b.m.TimeSet(); got != (TimeSet{Index: b.index, From: b.wall, To: right, Node: 2, By: "root"}) {
		t.Fatalf("%+v", got)
	}
	late := command.AppendEntry(nil, command.EntryHeader{Wall: b.wall + 5, Uptime: b.uptime})
	b.apply(late) // proposed before its leader applied SetTime
	if wall, _ := b.m.Times(); wall != right {
		t.Fatalf("the wall clock is %d again, want %d", wall, right)
	}
	if due := b.m.Next().Wall; due != right+day {
		t.Fatalf("due at %d, want %d: a day from now", due, right+day)
	}
	b.wall = right
	b.tick(day - 1)
	if b.m.Sessions() != 1 {
		t.Fatal("forgotten too early")
	}
	b.tick(1)
	if b.m.Sessions() != 0 {
		t.Fatal("kept for ever")
	}
	for _, wall := range []int64{0, -1, command.MaxWall} {
		b.do(1, &command.SetTime{Wall: wall})
		wantCondition(t, b.one(command.EffectCluster), command.CondNotAllowed)
	}
}

// SetTime does not affect a TTL or delay, which count from the message's arrival. An absolute delivery time
// follows the new clock.
func TestSetTimeAndMessages(t *testing.T) {
	const hour = 3_600_000
	b := newBroker(t)
	right := b.wall
	b.wall += 5 * hour // a clock jumps
	p := b.connect(1, "p")
	b.do(1, &command.QueueCreate{Name: "q"})
	body := section(0x77, text8("x")...)
	p.send("q", string(withDelay(body, forward.DeliveryDelay, 1000)), string(withTTL(body, 4, 2000)),
		string(withDelay(body, forward.DeliveryTime, right+5*hour+3000)))
	b.do(2, &command.SetTime{Request: 3, Wall: right, By: "root"})
	b.wall = right
	want := func(depth, delayed uint64) {
		t.Helper()
		if q, _ := b.m.Queue("q"); q.Depth != depth || q.Delayed != delayed {
			t.Fatalf("%+v, want %d messages, %d of them to arrive", q, depth, delayed)
		}
	}
	want(3, 2)
	if due := b.m.Next().Wall; due != right+1000 {
		t.Fatalf("the next entry is wanted in %d ms", due-right)
	}
	b.tick(999)
	want(3, 2)
	b.tick(1)
	want(3, 1)
	b.tick(1000)
	want(2, 1)
	b.tick(5*hour + 999)
	want(2, 1)
	b.tick(1)
	want(2, 0)
}

// unconfirmed applies an empty entry whose time is unconfirmed.
func (b *testBroker) unconfirmed() {
	b.Helper()
	b.apply(command.AppendEntry(nil, command.EntryHeader{
		Wall: b.wall, Uptime: b.uptime, Sets: b.m.Clocks().Sets, Unconfirmed: true,
	}))
}

func TestDurationsFollowTheUptimeAroundAnUnconfirmedTime(t *testing.T) {
	b := newBroker(t)
	p := b.connect(1, "p")
	b.do(1, &command.QueueCreate{Name: "q"})
	p.send("q", string(withTTL(section(0x77, text8("x")...), 4, 1000)))
	b.wall += hour // a step into an unconfirmed time
	b.uptime += 300
	b.unconfirmed()
	b.uptime += 300 // the wall clock stands still
	b.unconfirmed()
	b.wall += hour // a step out of it
	b.tick(399)
	b.wantDepth("q", 1, 0)
	b.wantNoKeys(keys.UnconfirmedTime)
	b.wall++ // confirmed time counts without uptime
	b.tick(0)
	b.wantDepth("q", 0, 0)
}

func TestTimeThatAnOperatorHasSetAheadStandsStill(t *testing.T) {
	b := newBroker(t)
	b.do(1, &command.SetTime{Wall: b.wall + hour})
	before := b.m.SteadyTime()
	b.uptime += 5000
	b.unconfirmed()
	if moved := b.m.SteadyTime() - before; moved != 0 {
		t.Errorf("the steady time has moved by %d ms", moved)
	}
}

func TestPolicyChangeDoesNotShortenALaterBackOff(t *testing.T) {
	for level, wait := range map[uint32]int64{command.Level5: 100, command.Level6: 400} {
		b := newBrokerAt(t, level)
		b.policy("q", number(command.RedeliveryDelay, 400))
		p := b.connect(1, "p")
		p.receiver(1, "q", 0)
		p.send("q", slices.Repeat([]string{note("x")}, 50)...)
		b.m.LimitSteps(4)
		b.policy("q", number(command.RedeliveryDelay, 400), number(command.MaxTTL, hour))
		b.wall += 300
		p.settleNext(1, failedAttempt)
		if b.m.Jobs() == 0 {
			t.Fatal("the sweep has ended before the failure")
		}
		b.tick(0)
		if got := b.m.Next().Wall - b.wall; got != wait {
			t.Errorf("level %d: the back-off lasts %d ms, want %d", level, got, wait)
		}
	}
}

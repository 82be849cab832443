package state

import (
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// 4.5: civil time can be set back; what leaders stamp that don't know of it yet doesn't
// bring the former time back, and what is kept for a day is kept for a day.
func TestSetTime(t *testing.T) {
	const day, year = 24 * 3_600_000, 365 * 24 * 3_600_000
	b := newBundle(t)
	right := b.civil
	b.civil += 10 * year // a clock jumps
	p := b.connectGo(1, "p", 1, 1)
	p.do(1, &command.TokenOpen{Conn: p.id, Request: 1}) // ends a day after its last use
	b.do(2, &command.SetTime{Request: 3, Civil: right, By: "root"})
	if e := b.one(command.EffectCluster); e.Node != 2 || e.Request != 3 || e.Refusal != nil || e.Civil != b.civil {
		t.Fatalf("%+v", e)
	}
	if told := b.kind(command.EffectTimeSet); len(told) != 3 || told[0].Civil != right || told[0].Reason != "root" {
		t.Fatalf("%+v", told)
	}
	if got := b.m.TimeSet(); got != (TimeSet{Index: b.index, From: b.civil, To: right, Node: 2, By: "root"}) {
		t.Fatalf("%+v", got)
	}
	late := command.AppendEntry(nil, command.EntryHeader{Civil: b.civil + 5, Running: b.running})
	b.apply(late) // stamped before its leader knew
	if wall, _ := b.m.Times(); wall != right {
		t.Fatalf("civil time is %d again, want %d", wall, right)
	}
	if due := b.m.Next().Civil; due != right+day {
		t.Fatalf("due at %d, want %d: a day from now", due, right+day)
	}
	b.civil = right
	b.tick(day - 1)
	if b.m.Sessions() != 1 {
		t.Fatal("forgotten too early")
	}
	b.tick(1)
	if b.m.Sessions() != 0 {
		t.Fatal("kept for ever")
	}
	for _, wall := range []int64{0, -1, command.MaxCivil} {
		b.do(1, &command.SetTime{Civil: wall})
		if e := b.one(command.EffectCluster); e.Refusal == nil {
			t.Errorf("%d: %+v", wall, e)
		}
	}
}

// What counts from a message's coming goes on as if nobody had set the time; a moment that its sender named is that moment of the time that is set.
func TestSetTimeAndMessages(t *testing.T) {
	const hour = 3_600_000
	b := newBundle(t)
	right := b.civil
	b.civil += 5 * hour // a clock jumps
	p := b.connect(1, "p")
	b.do(1, &command.QueueCreate{Name: "q"})
	body := section(0x77, text8("x")...)
	p.send("q", string(late(body, annotationDeliveryDelay, 1000)), string(brief(body, 4, 2000)), string(late(body, annotationDeliveryTime, right+5*hour+3000)))
	b.do(2, &command.SetTime{Request: 3, Civil: right, By: "root"})
	b.civil = right
	want := func(depth, delayed uint64) {
		t.Helper()
		if q, _ := b.m.Queue("q"); q.Depth != depth || q.Delayed != delayed {
			t.Fatalf("%+v, want %d messages, %d of them to arrive", q, depth, delayed)
		}
	}
	want(3, 2)
	if due := b.m.Next().Civil; due != right+1000 {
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

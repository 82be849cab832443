package state

import (
	"fmt"
	"slices"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// once returns a message with a duplicate ID.
func once(id string) []byte { return unique("_AMQ_DUPL_ID", id, "message "+id, 1) }

// sendOnce sends messages with these duplicate IDs, one in each entry. All must be accepted.
func (p *peer) sendOnce(queue string, ids ...string) {
	p.Helper()
	for _, id := range ids {
		p.send(queue, string(once(id)))
	}
}

func (b *testBroker) wantDuplicates(want uint64) {
	b.Helper()
	if got := b.m.Counters().Duplicates; got != want {
		b.Fatalf("%d duplicates are counted, want %d", got, want)
	}
}

// An address stores only one message for each ID, whichever connection sends it. A duplicate is accepted and
// counted. Equal strings are the same ID in any encoding (C9).
func TestDuplicateIsStoredOnce(t *testing.T) {
	b := newBroker(t)
	for _, name := range []string{"q", "r"} {
		b.do(1, &command.QueueCreate{Name: name})
	}
	b.connect(1, "a").sendOnce("q", "1", "2")
	p := b.connect(2, "b")
	p.sendOnce("q", "1", "2", "3", "3")
	p.sendOnce("r", "1")
	// The second message has only a message-id, which is not a duplicate ID.
	p.send("q", string(unique("_HQ_DUPL_ID", "1", "message 1", 1)), string(identified("1", []byte("m"))))
	b.wantDepth("q", 4, 0)
	b.wantDepth("r", 1, 0)
	b.wantDuplicates(4)
	wide := wrapMap(append(appendText(nil, "_AMQ_DUPL_ID"), 0xa0, 1, '3'), 2)
	p.send("q", string(section(sectionApplication, wide...))+string(section(0x77, text8("message 3")...)))
	b.wantDuplicates(5)
	for _, value := range []string{"\x40", "\xa1\x00", "\xb1\x00\x00\x00\x00"} { // null or empty, which means no ID
		empty := append(text8("_AMQ_DUPL_ID"), value...)
		for range 2 {
			p.send("q", string(section(sectionApplication, wrapMap(empty, 2)...)))
		}
	}
	b.wantDepth("q", 10, 0)
}

// The ID is found among any number of properties. Malformed properties have none.
func TestDuplicateValue(t *testing.T) {
	var pairs []byte
	for i := range 5000 {
		pairs = append(pairs, append(text8(fmt.Sprint("k", i)), 0x54, 1)...)
	}
	both := append(append(text8("_HQ_DUPL_ID"), text8("h")...), append(text8("_AMQ_DUPL_ID"), text8("a")...)...)
	good := section(sectionApplication, wrapMap(append(pairs, both...), 10_004)...)
	if v := duplicateValue(good); string(v) != "\xa1\x01a" {
		t.Errorf("%q", v)
	}
	if v := duplicateValue(good[:len(good)-1]); string(v) != "\xa1\x01h" {
		t.Errorf("cut short: %q", v)
	}
	number := section(sectionApplication, wrapMap(append(text8("_AMQ_DUPL_ID"), 0x55, 7), 2)...)
	if v := duplicateValue(number); string(v) != "\x55\x07" {
		t.Errorf("a number: %q", v)
	}
	for _, bad := range []string{"", "\x00\x53\x74", "\x00\x53\x74\xc1_DUPL_ID", "\x00\x53\x74\xa1\x08_DUPL_ID"} {
		if v := duplicateValue([]byte(bad)); v != nil {
			t.Errorf("%q: %q", bad, v)
		}
	}
}

// With on-duplicate=reject, as in HornetQ, a duplicate is refused, and a transaction that contains one is
// rolled back entirely.
func TestDuplicateIsRefused(t *testing.T) {
	b := newBroker(t)
	b.policy("q", number(command.OnDuplicate, command.DuplicateReject))
	p, id := goClient(b, 1, 1)
	inc := p.numbered(id).Incarnation
	b.do(1, &command.QueueCreate{Name: "out"})
	if got := p.sendNumber(1, inc, string(once("1"))) + p.sendNumber(1, inc, string(once("1"))); got != "" {
		t.Fatalf("resent under its number: %s", got)
	}
	for range 2 { // the resend gets the stored refusal
		p.wantSend(2, inc, string(once("1")), command.CondPrecondition)
	}
	if refused := p.refused("q", string(once("1"))); refused.Condition != command.CondPrecondition {
		t.Fatalf("%+v", *refused)
	}
	b.wantDuplicates(2)
	sends := []command.TxSend{send("out", "x"), {Address: "q", Message: once("2")}, {Address: "q", Message: once("1")}}
	wantOutcome(t, p.commit(command.Commit{Tx: command.NewTxID(id, 1), Sends: sends}), command.TxRolledBack, command.ReasonDuplicate)
	sends[2].Message = once("2")
	wantOutcome(t, p.commit(command.Commit{Sends: sends}), command.TxRolledBack, command.ReasonDuplicate)
	b.wantDepth("out", 0, 0)
	wantOutcome(t, p.commit(command.Commit{Sends: sends[:2]}), command.TxCommitted, "")
	b.wantDepth("q", 2, 2)
}

// A transaction skips a duplicate and commits the rest. The first transaction to commit an ID wins, and one
// that is rolled back stores no ID (C9, S8).
//
// Rows 64.
func TestTransactionSkipsDuplicates(t *testing.T) {
	b := newBroker(t)
	p := b.connect(1, "c")
	b.do(1, &command.QueueCreate{Name: "q"})
	of := func(ids ...string) (sends []command.TxSend) {
		for _, id := range ids {
			sends = append(sends, command.TxSend{Address: "q", Message: once(id)})
		}
		return sends
	}
	wantOutcome(t, p.commit(command.Commit{Operations: 5, Sends: of("1", "2")}), command.TxRolledBack, command.ReasonIncomplete)
	wantOutcome(t, p.commit(command.Commit{Sends: of("1", "2", "1", "3")}), command.TxCommitted, "")
	b.wantDepth("q", 3, 0)
	b.wantDuplicates(1)
	wantOutcome(t, p.commit(command.Commit{Operations: 3, Sends: of("3", "4", "1")}), command.TxCommitted, "")
	b.wantDepth("q", 4, 0)
	p.sendOnce("q", "4")
	b.wantDepth("q", 4, 0)
	b.wantDuplicates(4)
}

// A duplicate needs no capacity, so it is accepted however full the queue or the disks are.
func TestDuplicateNeedsNoCapacity(t *testing.T) {
	b := newBroker(t)
	b.policy("q", number(command.MaxMessages, 1))
	p := b.connect(1, "c")
	b.do(1, &command.QueueCreate{Name: "q"})
	p.sendOnce("q", "1")
	again := command.Commit{Sends: []command.TxSend{{Address: "q", Message: once("1")}}}
	for range 2 {
		p.sendOnce("q", "1")
		wantOutcome(t, p.commit(again), command.TxCommitted, "")
		if refused := p.refused("q", string(once("2"))); refused.Condition != command.CondLimit {
			t.Fatalf("%+v", *refused)
		}
		b.disks(command.CapacityFull, command.CapacityFull)
	}
	b.disks(command.CapacityOK, command.CapacityOK)
	b.do(1, &command.QueuePurge{Name: "q"})
	p.sendOnce("q", "2") // its refused sends have not stored the ID
	b.wantDepth("q", 1, 0)
}

// An ID is never remembered for a message that was not stored, such as one that no subscription of a topic
// wants.
func TestIDOfAnUnstoredMessageIsNotRemembered(t *testing.T) {
	b := newBroker(t)
	p := b.connect(1, "c")
	b.do(1, &command.QueueCreate{Name: "t", Routing: command.Multicast})
	p.sendOnce("t", "1")
	p.attach(&command.LinkOpen{Link: 1, Name: "own", Address: "t", Subscription: command.Subscription{NoLocal: true}}, 9)
	twice := []command.TxSend{{Address: "t", Message: once("1")}, {Address: "t", Message: once("1")}}
	wantOutcome(t, p.commit(command.Commit{Sends: twice}), command.TxCommitted, "")
	b.wantDuplicates(0)
	p.attach(&command.LinkOpen{Link: 2, Name: "all", Address: "t"}, 9)
	wantOutcome(t, p.commit(command.Commit{Sends: twice}), command.TxCommitted, "")
	if n := len(b.kind(command.EffectDeliver)); n != 1 {
		t.Fatalf("%d were delivered", n)
	}
	b.wantDuplicates(1)
}

// Only sends are checked, so two dead letters with the same ID are both stored.
func TestDeadLettersAreNoDuplicates(t *testing.T) {
	b := newBroker(t)
	b.policy("#", text(command.DeadLetterAddress, "dead"))
	p := b.connect(1, "c")
	p.receiver(1, "a", 9)
	p.receiver(2, "b", 9)
	p.sendOnce("a", "1")
	p.settle(1, command.Rejected, b.refs()...)
	p.sendOnce("b", "1")
	p.settle(2, command.Rejected, b.refs()...)
	b.wantDepth("dead", 2, 0)
	p.sendOnce("dead", "1")
	b.wantDepth("dead", 3, 0)
}

// A JMS client's resend is accepted even if the policy refuses duplicates, because the resend window is checked
// first.
func TestResentBeforeDuplicate(t *testing.T) {
	b := newBroker(t)
	b.policy("q", number(command.OnDuplicate, command.DuplicateReject))
	say := func(j jms) *command.Refusal {
		j.do(j.node, &command.Send{Conn: j.id, Link: j.link, Request: j.next(), Address: "q", Message: identified("m1", once("1"))})
		return j.one(command.EffectSent).Refusal
	}
	j := b.attachJMS(1, "app", "q")
	if refused := say(j); refused != nil {
		t.Fatalf("%+v", *refused)
	}
	j.end(command.EndReset)
	j = b.attachJMS(2, "app", "q")
	if refused := say(j); refused != nil {
		t.Fatalf("%+v", *refused)
	}
	b.wantDepth("q", 1, 0)
	b.wantResent(1)
	b.wantDuplicates(0)
}

// The limits on the number and age of IDs are exact, and do not depend on the wall clock being set. A lowered
// limit soon takes effect.
func TestDuplicateWindowEdges(t *testing.T) {
	b := newBroker(t)
	b.policy("q", number(command.DuplicateIDs, 3), number(command.DuplicateRetention, 100_000))
	p := b.connect(1, "c")
	b.do(1, &command.QueueCreate{Name: "q"})
	p.sendOnce("q", "1", "2", "3", "1") // a duplicate does not refresh its ID
	p.sendOnce("q", "4", "2", "3", "4", "1")
	b.wantDepth("q", 5, 0)
	b.wantDuplicates(4)
	b.do(1, &command.SetTime{Wall: b.wall - 3_600_000})
	b.wall -= 3_600_000
	b.tick(99_999)
	p.sendOnce("q", "1", "4")
	b.wantDuplicates(6)
	b.wall++
	b.uptime++
	p.sendOnce("q", "1")
	b.wantDuplicates(6)
	b.wantDepth("q", 6, 0)
	b.tick(20_001)
	if info, _ := b.m.Duplicates("q"); info.IDs != 1 || info.Oldest != info.Newest || !b.m.IsDuplicate("q", "1") || b.m.IsDuplicate("q", "4") {
		t.Fatalf("%+v", info)
	}
	p.sendOnce("q", "5", "6")
	b.policy("q", number(command.DuplicateIDs, 1), number(command.DuplicateRetention, 100_000))
	b.tick(0)
	if info, _ := b.m.Duplicates("q"); info.IDs != 1 || info.Most != 1 || !b.m.IsDuplicate("q", "6") {
		t.Fatalf("%+v", info)
	}
	b.policy("q", number(command.DuplicateIDs, 0))
	p.sendOnce("q", "6", "6")
	b.tick(0)
	if _, ok := b.m.Duplicates("q"); b.m.duplicates.ids.Len() != 0 || !ok {
		t.Fatal("ids are left")
	}
	b.wantDuplicates(6)
}

// The IDs of all addresses share a budget. If too many addresses have IDs, the one that has gone longest without
// storing one loses its own. If they take too much memory, the one with the most does. Both losses are counted.
func TestDuplicatesOfManyAddresses(t *testing.T) {
	b := newBroker(t)
	p := b.connect(1, "c")
	for _, name := range []string{"a", "b", "c"} {
		b.do(1, &command.QueueCreate{Name: name})
		b.tick(1)
		for i := range 5 {
			p.sendOnce(name, fmt.Sprint(i))
		}
	}
	b.tick(1)
	p.sendOnce("a", "5")
	b.m.duplicates.maxWindows = 2
	b.tick(1)
	known := func(want ...int) {
		t.Helper()
		var got []int
		for _, name := range []string{"a", "b", "c"} {
			info, _ := b.m.Duplicates(name)
			got = append(got, int(info.IDs))
		}
		if !slices.Equal(got, want) {
			t.Fatalf("%v, want %v", got, want)
		}
	}
	known(6, 0, 5)
	b.m.duplicates.maxWindows = 100
	b.system(&command.NodeRoom{
		Node: 1, Memory: (b.m.duplicates.duplicateBytes()-3*duplicateCost)*100/duplicateShare + 100,
	})
	b.tick(0)
	known(4, 0, 4)
	if n := b.m.Counters().ForgottenIDs; n != 8 {
		t.Fatalf("%d are counted", n)
	}
}

// An auto-deleted address keeps its IDs, because its consumer has already processed those messages. A duplicate
// does not recreate the address.
func TestAutoDeletedAddressKeepsItsDuplicateIDs(t *testing.T) {
	b := newBroker(t)
	b.policy("#", number(command.AutoDelete, 1))
	p := b.connect(1, "c")
	p.receiver(1, "q", 9)
	p.sendOnce("q", "1")
	p.settle(1, command.Accepted, b.refs()...)
	p.do(1, &command.LinkEnd{Conn: p.id, Link: 1, Closed: true})
	b.tick(0)
	again := command.TxSend{Address: "q", Create: true, Message: once("1")}
	p.do(1, &command.Send{Conn: p.id, Link: 99, Request: 1, Address: "q", Create: true, Message: again.Message})
	wantOutcome(t, p.commit(command.Commit{Sends: []command.TxSend{again}}), command.TxCommitted, "")
	if _, there := b.m.Queue("q"); there {
		t.Fatal("a duplicate created the queue again")
	}
	b.wantDuplicates(2)
	fresh := command.TxSend{Address: "q", Create: true, Message: once("2")}
	wantOutcome(t, p.commit(command.Commit{Sends: []command.TxSend{fresh, fresh, again}}), command.TxCommitted, "")
	b.wantDepth("q", 1, 0)
	b.wantDuplicates(4)
}

// Clearing or deleting an address forgets its IDs at once, and removes them over several entries.
func TestDuplicatesAreCleared(t *testing.T) {
	b := newBroker(t)
	b.m.entry.maxSteps, b.m.entry.minSteps = 20, 10
	p := b.connect(1, "c")
	b.do(1, &command.QueueCreate{Name: "q"})
	fill := func() {
		t.Helper()
		for i := range 40 {
			p.sendOnce("q", fmt.Sprint(i))
		}
	}
	fill()
	b.do(1, &command.DuplicatesClear{Request: 1, Address: "q"})
	if e := b.one(command.EffectQueue); removedBy(e) != 40 || e.Refusal != nil {
		t.Fatalf("%+v", e)
	}
	if b.m.duplicates.ids.Len() == 0 {
		t.Fatal("all IDs were removed at once")
	}
	fill()
	b.wantDepth("q", 80, 0)
	b.do(1, &command.QueueDelete{Name: "q"})
	b.tick(0)
	b.do(1, &command.QueueCreate{Name: "q"})
	fill()
	b.wantDepth("q", 40, 0)
	b.wantDuplicates(0)
	b.do(1, &command.DuplicatesClear{Request: 1, Address: "nowhere"})
	wantCondition(t, b.one(command.EffectQueue), command.CondNotFound)
}

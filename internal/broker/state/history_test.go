package state

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/keys"
	msgcodec "github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/message/forward"
	"github.com/oncemq/oncemq/internal/message/selector"
)

// withHistory turns history on everywhere, and returns a connection whose link 1 reads q.
func withHistory(b *testBroker, credit uint32) *peer {
	b.policy("#", number(command.History, hour))
	p := b.connect(1, "p")
	p.receiver(1, "q", credit)
	return p
}

// records returns the first records of an address, and their messages.
func (b *testBroker) records(name string) (all []forward.Record, messages []string) {
	list, inc, _, _, _ := b.m.Browse(nil, command.HistoryName(name), 0, 0, 100, nil)
	for _, x := range list {
		r, _ := forward.RecordOf(x.Overlay)
		all = append(all, r)
		messages = append(messages, b.body(command.Effect{Incarnation: inc, Ref: command.DeliveryRef{Message: x.Position}}))
	}
	return all, messages
}

// wantRecords compares the records of an address, each as its message, reason, destination and consumer.
func (b *testBroker) wantRecords(name string, want ...string) {
	b.Helper()
	all, got := b.records(name)
	for i, r := range all {
		got[i] += " " + strings.Join(strings.Fields(fmt.Sprintln(r.Reason, r.To, r.User, r.Client)), " ")
	}
	if !slices.Equal(got, want) {
		b.Fatalf("the history of %s has %q, want %q", name, got, want)
	}
}

func TestHistoryLinksWhatATransactionConsumedAndSent(t *testing.T) { historyScenario(newBroker(t)) }

func historyScenario(b *testBroker) {
	p := withHistory(b, 9)
	p.receiver(2, "out", 9)
	p.send("q", "order")
	p.settle(1, command.Released, b.refs()...)
	p.commit(command.Commit{Settles: accept(1, b.refs()...), Sends: []command.TxSend{send("out", "receipt")}})
	p.prepare("x", command.Commit{Settles: accept(2, b.refs()...), Sends: []command.TxSend{send("q", "again")}})
	b.wantRecords("out")
	p.branch(command.BranchCommit, "x")
	p.settle(1, command.Rejected, b.refs()...)
	b.wantRecords("q", "order consumed alice p", "again dead-lettered DLQ.q alice p")
	q, _ := b.records("q")
	out, _ := b.records("out")
	if q[0].SentBy != 0 || q[0].Commit == 0 || out[0].SentBy != q[0].Commit || out[0].Commit <= q[0].Commit ||
		q[1].SentBy != out[0].Commit || q[1].Commit != 0 || out[0].Transaction != "x" || q[0].Attempts != 2 ||
		q[0].Sent != 1 {
		b.Fatalf("q has %+v, and out %+v", q, out)
	}
	if r, err := CheckBodies(testGroup, b.disk); err != nil || r.Bodies != 3 || r.Faults+r.Orphans > 0 {
		b.Fatalf("%+v, %v", r, err)
	}
	b.system(&command.NodeRoom{Node: 2, Tight: true})
	b.tick(0)
	b.wantRecords("q")
}

func TestHistoryNamesTheConsumerOfALostPresettledLink(t *testing.T) {
	b := newBroker(t)
	b.m.LimitSteps(4) // the job outlasts the connection
	p := withHistory(b, 0)
	p.attach(&command.LinkOpen{Link: 2, Address: "q", Presettled: true}, 9)
	p.send("q", slices.Repeat([]string{"m"}, 8)...)
	b.tick(0)
	b.system(&command.NodeDown{Node: 1, Epoch: b.epochs[1]})
	b.tick(0)
	b.wantRecords("q", slices.Repeat([]string{"m consumed alice p"}, 8)...)
}

func TestHistoryOutlivesItsQueueUntilItsTimeIsOver(t *testing.T) {
	b := newBroker(t)
	withHistory(b, 0).send("q", "a", "b")
	b.do(1, &command.QueueDelete{Name: "q"})
	b.tick(hour - 1000)
	b.do(1, &command.SetTime{Wall: b.wall + 5*hour})
	b.wantRecords("q", "a deleted", "b deleted")
	b.policy("#", number(command.History, hour/2))
	b.wantNoKeys(keys.Address, keys.Message, keys.Body)
}

func TestHistoryNamesTheOperator(t *testing.T) {
	b := newBroker(t)
	withHistory(b, 0).send("q", "a", "b")
	q, _ := b.m.Queue("q")
	b.do(1, &command.Move{From: "q", Incarnation: q.Incarnation, Positions: []uint64{2}, User: "bob"},
		&command.Move{From: "q", Incarnation: q.Incarnation, Positions: []uint64{1}, User: "eve", Consumes: true})
	b.wantRecords("q", "b removed bob", "a consumed eve")
}

func TestErasingARecordDeletesItsBody(t *testing.T) {
	b := newBroker(t)
	p := withHistory(b, 9)
	p.send("q", "a", "secret", "c")
	p.settle(1, command.Accepted, b.refs()...)
	b.do(1, &command.Move{From: "$history.q", Incarnation: b.m.History("q").Incarnation, Positions: []uint64{2}})
	b.wantRecords("q", "a consumed alice p", "c consumed alice p")
	for key, value := range b.disk.kv {
		if strings.Contains(value, "secret") {
			t.Errorf("key %x still has it", key)
		}
	}
	b.do(1, &command.QueuePurge{Name: "$history.q"})
	b.wantNoKeys(keys.Message, keys.Body)
}

func TestNoCommandAddsToAHistoryOrTakesFromIt(t *testing.T) {
	const name = "$history.q"
	b := newBroker(t)
	p := withHistory(b, 1)
	p.send("q", "a", "b")
	p.settle(1, command.Accepted, b.refs()...)
	for _, c := range []command.Command{
		&command.Send{Conn: p.id, Request: 1, Address: name, Create: true, Message: []byte("x")},
		&command.Send{Conn: p.id, Request: 1, Address: "q::" + name, Create: true, Message: []byte("x")},
		&command.Send{Conn: p.id, Request: 1, Target: b.m.History("q").Incarnation, Message: []byte("x")},
		&command.LinkOpen{Conn: p.id, Request: 1, Link: 2, Address: name, Create: true},
		&command.LinkOpen{Conn: p.id, Request: 1, Link: 2, Address: "$history.#", Create: true, Routing: command.Multicast},
		&command.Publish{Address: name, Message: []byte("x")},
		&command.QueueCreate{Name: "$history.other"},
		&command.PolicyPut{Pattern: name, Values: []command.PolicyValue{text(command.ExpiryAddress, "q")}},
		&command.PolicyPut{Pattern: "q", Values: []command.PolicyValue{text(command.ExpiryAddress, name)}},
		b.move("q", name, false, nil), b.move(name, "q", false, nil), b.move(name, "q", true, nil),
	} {
		if effects := b.do(1, c); len(effects) != 1 || effects[0].Refusal == nil {
			t.Errorf("%T %+v: %+v", c, c, effects)
		}
	}
	b.wantRecords("q", "a consumed alice p")
}

func TestConsumerCannotForgeTheFieldsOfARecord(t *testing.T) {
	b := newBroker(t)
	p := withHistory(b, 1)
	p.send("q", "a")
	var forged msgcodec.MapBuilder
	forged.Text(forward.RecordPrefix+"user", "bob")
	b.do(1, &command.Settle{
		Conn: p.id, Link: 1, Refs: b.refs(),
		Disposition: command.Disposition{Outcome: command.Modified, Annotations: forged.Bytes()},
	})
	b.do(1, &command.QueuePurge{Name: "q"})
	b.wantRecords("q", "a purged")
	for text, want := range map[string]int{`"m.x-opt-history-user" = 'bob'`: 0, `"m.x-opt-history-reason" = 'purged'`: 1} {
		match, err := selector.Parse(text)
		if list, _, _, _, _ := b.m.Browse(nil, "$history.q", 0, 0, 9, match); err != nil || len(list) != want {
			t.Errorf("%s finds %d records: %v", text, len(list), err)
		}
	}
}

func TestRecordsOfASubscriptionAreForItsUserAndTheTopicsManagers(t *testing.T) {
	b := newBroker(t)
	p := withHistory(b, 0)
	p.attach(&command.LinkOpen{
		Link: 2, Address: "t.#", Create: true, Routing: command.Multicast,
		Subscription: command.Subscription{Name: "s", Durable: true},
	}, 1)
	b.do(1, &command.QueueCreate{Name: "t.a.b", Routing: command.Multicast})
	p.send("t.a.b", "a")
	p.settle(2, command.Accepted, b.refs()...)
	for _, c := range []struct {
		user, pattern string
		perms         command.Permission
		want          int
	}{
		{"alice", "t.#", command.PermBrowse, 1},
		{"alice", "t.#", command.AllPerms &^ command.PermBrowse, 0},
		{"alice", "t.*", command.AllPerms, 0},
		{"alice", "*.t.#", command.AllPerms, 0},
		{"alice", "$history.#", command.AllPerms, 0},
		{"bob", "#", command.AllPerms &^ command.PermManage, 0},
		{"bob", "#", command.PermBrowse | command.PermManage, 1},
	} {
		reader := Reader{c.user, &command.Permit{Grants: []command.Grant{{Pattern: c.pattern, Perms: c.perms}}}}
		if r, _ := b.m.List(nil, BrowseQuery{Name: "$history.t.#", Limit: 9, Reader: &reader}); len(r.Messages) != c.want {
			t.Errorf("%+v reads %d records", c, len(r.Messages))
		}
	}
}

// stockHistory passes messages through a queue.
func (b *testBroker) stockHistory(queue string, messages int) {
	b.stock(queue, messages)
	b.do(1, &command.QueuePurge{Name: queue})
	b.tick(0)
}

func TestHistoryGivesWayToWorkInMemory(t *testing.T) {
	b, plain := newBroker(t), newBroker(t)
	for retention, x := range map[uint64]*testBroker{hour: b, 0: plain} {
		x.noTwin = true
		x.system(&command.NodeRoom{Node: 1, Memory: 1 << 20})
		x.policy("#", number(command.History, retention))
		x.stockHistory("quiet", 10)
		x.stockHistory("busy", 3000)
		x.stock("q", 5000)
		x.tick(0)
	}
	room, totals, kept := b.m.CapacityInfo(), b.m.HistoryTotals(), b.m.History("busy").Records
	if room != plain.m.CapacityInfo() || room.Used+totals.Memory >= room.Budget/100*lowShare {
		t.Errorf("%+v and %+v; without history, %+v", room, totals, plain.m.CapacityInfo())
	}
	if kept == 0 || kept == 3000 || totals.ShedForMemory != 3000-kept || b.m.History("quiet").Records != 10 {
		t.Errorf("%+v, %+v", b.m.Histories("", 9), totals)
	}
}

func TestRecordsOfOneEntryCopyLimitedBytes(t *testing.T) {
	const head = 1 << 20
	const fit = maxCopiedHeads / head
	b := newBroker(t)
	b.noTwin = true
	p := withHistory(b, 0)
	for n := range uint32(fit + 3) {
		p.attach(&command.LinkOpen{Link: n + 2, Address: "t", Create: true, Routing: command.Multicast}, 0)
	}
	p.send("t", withProperty("large", strings.Repeat("x", head)))
	b.do(1, &command.QueueDelete{Name: "t"})
	if h, totals := b.m.History("t"), b.m.HistoryTotals(); h.Records != fit || totals.ShedForMemory != 3 {
		t.Errorf("%+v, %+v", h, totals)
	}
	b.wantCompleteSince("t", b.wall+1)
}

func TestHistoryIsCutStepwiseWhileADiskIsTight(t *testing.T) {
	const stocked, cut = 40_000, minCut / (recordSize + 1)
	b := newBroker(t)
	b.noTwin = true
	withHistory(b, 0)
	b.stockHistory("q", stocked)
	wantCuts := func(after int64, cuts uint64) {
		t.Helper()
		b.tick(after)
		if shed := b.m.HistoryTotals().ShedForDisk; shed/cut != cuts || b.m.History("q").Records != stocked-shed {
			t.Fatalf("%d records are shed, want %d cuts: %+v", shed, cuts, b.m.History("q"))
		}
	}
	b.system(&command.NodeRoom{Node: 3, Tight: true})
	if node := b.m.CapacityInfo().SheddingFor; node != 3 {
		t.Errorf("history gives way for node %d, want 3", node)
	}
	wantCuts(0, 1)
	wantCuts(cutEvery, 2)
	b.system(&command.NodeRoom{Node: 3})
	wantCuts(cutEvery, 2)
}

package state

import (
	"fmt"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
)

func (p *peer) sendIDs(queue string, from, to int) {
	p.sendEach(queue, to-from, func(i int) []byte { return once(fmt.Sprint(from + i)) })
}

// keepIDs sets the memory that duplicate IDs may use to that of so many, and waits for the evictions.
func (b *testBroker) keepIDs(n uint64) {
	d := b.m.duplicates
	bytes := n*duplicateCost + uint64(len(d.byName))*duplicateWindowCost
	b.system(&command.NodeRoom{Node: 1, Memory: bytes*100/duplicateShare + 100})
	for d.overBudget() {
		b.tick(0)
	}
}

func (b *testBroker) wantIDs(want map[string]uint64, counted uint64) {
	b.Helper()
	for name, n := range want {
		if info, _ := b.m.Duplicates(name); info.IDs != n {
			b.Fatalf("%s remembers %d IDs, want %d", name, info.IDs, n)
		}
	}
	if got := b.m.Counters().ForgottenIDs; got != counted {
		b.Fatalf("%d IDs count as forgotten, want %d", got, counted)
	}
}

// Finalize lifts the default limit of an existing address, and leaves an explicit one of the same value.
func TestOnlyExplicitLimitsOnIDsRemain(t *testing.T) { testOnlyExplicitLimitsOnIDsRemain(t) }

func testOnlyExplicitLimitsOnIDsRemain(t testing.TB) {
	b := newBrokerAt(t, command.Level10)
	b.noTwin = true
	b.policy("explicit", number(command.DuplicateIDs, 20_000))
	b.queues("default", "explicit")
	p := b.connect(1, "c")
	p.sendIDs("default", 0, 20_010)
	p.sendIDs("explicit", 0, 20_000)
	b.wantIDs(map[string]uint64{"default": 20_000}, 0)
	b.finalize()
	p.sendIDs("default", 20_010, 20_020)
	p.sendIDs("explicit", 20_000, 20_010)
	b.wantIDs(map[string]uint64{"default": 20_010, "explicit": 20_000}, 0)
}

// Busy addresses without a limit lose their IDs first, then busy ones with a limit, then quiet ones. Only a loss within
// the newest 20,000 or an explicit limit is counted and reported.
func TestBusiestAddressLosesItsIDs(t *testing.T) { testBusiestAddressLosesItsIDs(t) }

func testBusiestAddressLosesItsIDs(t testing.TB) {
	b := newBroker(t)
	b.noTwin = true
	b.policy("explicit", number(command.DuplicateIDs, 1_000_000))
	b.queues("quiet", "explicit", "less", "busy")
	p := b.connect(1, "c")
	p.sendIDs("quiet", 0, 10)
	p.sendIDs("explicit", 0, 5000)
	p.sendIDs("less", 0, 2000)
	b.tick(1)
	p.sendIDs("busy", 0, 21_000)

	b.keepIDs(27_010)
	b.wantIDs(map[string]uint64{"quiet": 10, "explicit": 5000, "less": 2000, "busy": 20_000}, 0)
	if loss := b.m.LastIDLoss(); loss != (IDLoss{}) {
		t.Fatalf("a loss is reported: %+v", loss)
	}
	b.tick(7000)
	b.keepIDs(27_009)
	if loss := b.m.LastIDLoss(); loss.Address != "busy" || loss.Age != 7000 {
		t.Fatalf("the loss is reported as %+v", loss)
	}
	b.keepIDs(8010)
	b.wantIDs(map[string]uint64{"quiet": 10, "explicit": 5000, "less": 1500, "busy": 1500}, 19_000)
	b.keepIDs(4010)
	b.wantIDs(map[string]uint64{"quiet": 10, "explicit": 2000, "less": 1000, "busy": 1000}, 23_000)
	b.keepIDs(1110)
	b.wantIDs(map[string]uint64{"quiet": 10, "explicit": 1000, "less": 50, "busy": 50}, 25_900)
}

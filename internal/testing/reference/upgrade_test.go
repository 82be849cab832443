package reference

import (
	"fmt"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// The model describes only the present feature level. For what an older level has stored, this test checks the rules
// that need no model: after finalize the counts agree with the content, the broker comes to rest and nothing leaks.
func TestCountsAgreeWithContentAfterFinalize(t *testing.T) {
	t.Parallel()
	for from := uint32(command.Level1); from < command.Level; from++ {
		t.Run(fmt.Sprint("from level ", from), func(t *testing.T) {
			t.Parallel()
			testUpgrades(t, from)
		})
	}
}

// testUpgrades runs random histories that start at the given level, and work at each level up to the present one.
func testUpgrades(t *testing.T, from uint32) {
	run := func(history []*op) (string, int) { return runUpgrade(from, history) }
	steps := int(command.Level - from)
	first := startingSeed()
	share := testkit.ByForm(12, 4)
	for seed := first; seed < first+uint64((*seeds+share-1)/share); seed++ {
		history := generate(seed, *length)
		half := len(history) / 2
		for step := range steps {
			history[half+half*step/steps] = &op{kind: opFinalize}
		}
		if fault, _ := run(history); fault != "" {
			t.Fatalf("-model.seed=%d -model.seeds=1 -model.ops=%d\n%s", seed, *length, report(history, run))
		}
	}
}

func runUpgrade(level uint32, history []*op) (fault string, played int) {
	defer catch(&fault)
	b := newBroker(level)
	for _, o := range history {
		played++
		switch o.kind {
		case opFinalize:
			level++
			if got := b.result(&command.Finalize{Level: level}); got != done {
				return fmt.Sprintf("finalize to level %d: %v", level, got), played
			}
		case opWait:
			b.Now += int64(o.n)
		default:
			b.apply(o)
		}
		if level < command.Level3 { // those levels have loops that never come to rest
			b.receive(b.Tick())
			continue
		}
		b.rest()
		if fault = b.miscount(); fault != "" {
			return fault, played
		}
	}
	if level < command.Level3 {
		return "", played
	}
	return b.finish(), played
}

// miscount returns "" if the numbers of each queue are those of the messages that it lists.
func (b *broker) miscount() string {
	for _, q := range b.Machine.Queues() {
		list, _, _, _, _ := b.Machine.Browse(nil, q.Name, 0, 0, command.MaxBrowsed, nil)
		counted := q
		counted.Depth, counted.InFlight, counted.Bytes = uint64(len(list)), 0, 0
		counted.Delayed = counted.Depth - uint64(len(b.browse(itself(q.Name)).Messages))
		for _, x := range list {
			stored, err := b.Message(nil, q.Incarnation, x.Position)
			if err != nil {
				return err.Error()
			}
			counted.Bytes += uint64(len(stored))
			if x.Held {
				counted.InFlight++
			}
		}
		if !q.Topic && counted != q {
			return fmt.Sprintf("reported %+v\ncounted  %+v", q, counted)
		}
	}
	return ""
}

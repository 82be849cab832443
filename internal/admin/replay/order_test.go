package replay

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

func TestReplayOrderYieldsTheNewestRecordOfEachMessageInQueueOrder(t *testing.T) {
	const records = 2000
	for _, disorder := range []uint64{1, 10, 300, 5000} {
		rng := rand.New(rand.NewPCG(disorder, 0))
		var history, got, want []item
		newest := make([]item, records+disorder)
		for position := range uint64(records) {
			origin := state.MessageOrigin{Incarnation: 1, Position: position + rng.Uint64N(disorder)}
			history = append(history, item{origin: origin, position: position})
			newest[origin.Position] = history[position]
		}
		want = slices.DeleteFunc(newest[101:], func(x item) bool { return x == item{} })

		var read uint64
		o := order{limit: 100, read: func(from, to uint64) ([]item, error) {
			read += to - from
			return slices.Clone(history[from:to]), nil
		}}
		for span := range slices.Chunk(history, 7) {
			o.add(span)
		}
		testkit.Must(t, o.each(state.MessageOrigin{Incarnation: 1, Position: 100}, func(batch []item) error {
			got = append(got, batch...)
			return nil
		}))
		if !slices.Equal(got, want) || disorder <= 10 && read > 2*records {
			t.Errorf("disorder %d: %d messages, want %d; %d records were read", disorder, len(got), len(want), read)
		}
	}
}

package command

import (
	"reflect"
	"testing"
)

func TestSettlementByCauseNeedsLevel3(t *testing.T) {
	for byCause, want := range map[bool]uint32{false: Level1, true: Level3} {
		settles := []TxSettle{{Settled: true, ByCause: byCause, Disposition: Disposition{Outcome: Accepted}}}
		commit := Commit{Settles: settles}
		for _, c := range []Command{&commit, &Prepare{Commit: commit}, &Rollback{Settles: settles}} {
			if got := LevelOf(c); got != max(want, c.Header().Level) {
				t.Errorf("%T with ByCause %v needs level %d", c, byCause, got)
			}
		}
		r := newReader(appendTxSettles(nil, settles))
		if got := r.txSettles(nil); !reflect.DeepEqual(got, settles) {
			t.Errorf("decoded %+v, want %+v", got, settles)
		}
	}
}

package received

import "testing"

// Other work may send "receipt" again, and so "derived". An inbox that had skipped that would take it for a repeat.
func TestWhatFollowsAnOwnIDCanBeSentByOtherWorkToo(t *testing.T) {
	work := func(id string, notes Notes) *Work {
		return NewUses(Place{Address: "q", First: "q", Here: "q", Notes: notes}).NewWork("inbox", id, 1)
	}
	for _, own := range []bool{false, true} {
		notes := work("order", "").Sends("receipt", own, "")
		notes = work("receipt", notes).Sends("derived", false, notes)
		if got := work("derived", notes).Lineage; got.OwnID != own || len(got.Steps) != 2 {
			t.Errorf("own ID %t: %+v", own, got)
		}
	}
}

package peer

import "testing"

func TestRefusalTellsAnOldNodeWhatAPromotionMeansForIt(t *testing.T) {
	old := func(node uint64) Identity { return Identity{Cluster: [16]byte{1}, Node: node, Voters: []uint64{1}} }
	promoted := Identity{Cluster: [16]byte{1}, Timeline: 1, Node: 4, Voters: []uint64{4}}
	members := Members{Addresses: map[uint64]string{4: "", 5: ""}, Last: 105}
	for name, c := range map[string]struct {
		answers Config
		dials   Identity
		want    Verdict
	}{
		"a member":          {Config{Identity: promoted, Members: members}, old(5), Kept},
		"the old site":      {Config{Identity: promoted, Members: members}, old(1), Dropped},
		"a fenced node":     {Config{Identity: old(1), Fenced: Succession{1, 4, Fenced}, FetchOnly: true}, old(2), Fenced},
		"no members yet":    {Config{Identity: promoted}, old(5), ""},
		"a recovering node": {Config{Identity: promoted, Members: members, FetchOnly: true}, old(1), ""},
		"another cluster":   {Config{Identity: promoted, Members: members}, Identity{Cluster: [16]byte{2}, Node: 1}, ""},
		"a rival": {
			Config{Identity: promoted, Members: members},
			Identity{Cluster: [16]byte{1}, Timeline: 1, Node: 5, Voters: []uint64{5}},
			"",
		},
	} {
		own := c.answers.Identity
		refused := New(c.answers).checkHello(own, hello{Version, purposeUrgent, own.Node, c.dials, ""})
		if refused == nil {
			t.Fatalf("%s is admitted", name)
		}
		var got Succession
		New(Config{Identity: c.dials, Superseded: func(_ uint64, s Succession) { got = s }}).
			noteRefusal(own.Node, refused.Error())
		if got.Verdict != c.want || c.want != "" && got != (Succession{1, 4, c.want}) {
			t.Errorf("%s: %+v from %q", name, got, refused)
		}
	}
}

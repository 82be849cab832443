package node

import (
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/cluster/replica"
)

func TestNodeMayStopOnlyIfAnotherVoterReachesAMajority(t *testing.T) {
	t.Parallel()
	voter := func(node uint64, reaches ...uint64) adminapi.Resources {
		return adminapi.Resources{Node: node, Connected: reaches}
	}
	three, five := []command.NodeID{1, 2, 3}, []command.NodeID{1, 2, 3, 4, 5}
	for name, c := range map[string]struct {
		voters  []command.NodeID
		answers []adminapi.Resources
		mayStop bool
		why     string
	}{
		"all links work":     {three, []adminapi.Resources{voter(2, 1, 3), voter(3, 1, 2)}, true, ""},
		"one way is broken":  {three, []adminapi.Resources{voter(2, 1, 3), voter(3, 1)}, false, "cannot reach each other"},
		"one is behind":      {three, []adminapi.Resources{voter(2, 1, 3), {Node: 3, Behind: true}}, false, "up to date"},
		"one gave no answer": {three, []adminapi.Resources{voter(2, 1, 3)}, false, "up to date"},
		"older releases":     {three, []adminapi.Resources{voter(2), voter(3)}, true, "not checked"},
		"five in a chain":    {five, []adminapi.Resources{voter(2, 3), voter(3, 2, 4), voter(4, 3), voter(5, 1)}, true, ""},
		"five in pairs": {
			five, []adminapi.Resources{voter(2, 3), voter(3, 2), voter(4, 5), voter(5, 4)}, false, "major",
		},
	} {
		st := replica.Status{Node: 1}
		st.Configuration.Voters = c.voters
		if q := quorumWithout(&st, c.answers); q.MayStop != c.mayStop || !strings.Contains(q.Why, c.why) {
			t.Errorf("%s: %+v", name, q)
		}
	}
}

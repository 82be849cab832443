package node

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/oncemq/oncemq/internal/admin"
	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/cluster/peer"
	"github.com/oncemq/oncemq/internal/cluster/replica"
)

// askTimeout limits the wait for the resources of other nodes.
const askTimeout = 3 * time.Second

// Quorum implements admin.Leadership. A node sees only its own connections, so it asks the other voters about theirs.
func (l *leadership) Quorum(ctx context.Context) (adminapi.Quorum, error) {
	st := l.node.replica.Status()
	voters := slices.Concat(st.Configuration.Voters, st.Configuration.Outgoing)
	if !st.MayStop {
		own := l.node.view.Status()
		return adminapi.Quorum{Why: strings.TrimSuffix(st.Stop+"; "+own.Missing(), "; ")}, nil
	}
	if st.Alone || !slices.Contains(voters, st.Node) {
		return adminapi.Quorum{MayStop: true, Why: st.Stop}, nil
	}
	others := slices.DeleteFunc(connectedPeers(st), func(id uint64) bool {
		return !slices.Contains(voters, command.NodeID(id))
	})
	return quorumWithout(&st, l.node.askResources(ctx, others)), nil
}

// quorumWithout tells whether the other voters, which have given these answers, could go on without the node of st.
func quorumWithout(st *replica.Status, answers []adminapi.Resources) adminapi.Quorum {
	links := adminapi.PeerLinksOf(answers)
	unchecked := ""
	for _, voters := range [][]command.NodeID{st.Configuration.Voters, st.Configuration.Outgoing} {
		var fit []uint64
		for _, r := range answers {
			if !r.Behind && slices.Contains(voters, command.NodeID(r.Node)) {
				fit = append(fit, r.Node)
			}
		}
		majority := len(voters)/2 + 1
		switch {
		case len(voters) == 0:
		case len(fit) < majority:
			return adminapi.Quorum{Why: "too few of the other voters answer that they are up to date"}
		case !links.CanElect(fit, majority):
			why := []string{"without this node, no voter would reach a majority"}
			return adminapi.Quorum{Why: strings.Join(append(why, links.Faults(fit, st.Names)...), "; ")}
		case unchecked == "":
			unchecked = links.Unchecked(fit, st.Names)
		}
	}
	if unchecked != "" {
		return adminapi.Quorum{MayStop: true, Why: st.Stop + "; not checked: " + unchecked}
	}
	return adminapi.Quorum{MayStop: true, Why: st.Stop}
}

// askResources asks other nodes at the same time, and leaves out those that do not answer within askTimeout. An old
// release refuses the question, and then gets an answer with only its ID.
func (n *Node) askResources(ctx context.Context, nodes []uint64) []adminapi.Resources {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	all := make([]adminapi.Resources, len(nodes))
	var requests sync.WaitGroup
	for i, node := range nodes {
		requests.Go(func() {
			text, err := n.replica.AskActivity(ctx, node, adminapi.ResourcesList)
			answers, _ := admin.DecodeResources(text)
			switch {
			case len(answers) > 0:
				all[i] = answers[0]
			case err == nil || errors.Is(err, peer.ErrRefused):
				all[i].Node = node
			}
		})
	}
	requests.Wait()
	return slices.DeleteFunc(all, func(r adminapi.Resources) bool { return r.Node == 0 })
}

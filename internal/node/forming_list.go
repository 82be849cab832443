package node

import (
	"os"
	"slices"

	"github.com/oncemq/oncemq/internal/cluster/forming"
	"github.com/oncemq/oncemq/internal/config"
)

func listOf(members []config.Member) (list forming.List) {
	for _, m := range members {
		list = append(list, forming.Item(m))
	}
	return list
}

// list returns the members that the node lists now. f may be nil.
func (f *formation) list() forming.List {
	if f == nil {
		return nil
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	return listOf(f.cfg.Members)
}

// growList gives a node that lists only itself the longer list that its next start would read. Only then does it admit
// other nodes, so this lets a cluster grow from one node without a restart. It must not run during a round.
func (n *Node) growList() {
	f := n.opts.formation
	if len(f.cfg.Members) != 1 || n.peerTLS.peers == nil {
		return
	}
	longer := n.opts.process.adoptLongerList(f.cfg.Members[0])
	if longer == nil {
		return
	}
	list := listOf(longer)
	f.mu.Lock()
	f.cfg.Members = longer
	f.machine.SetList(list)
	f.mu.Unlock()
	f.logger.Info("this node has read a longer list of members", "event", "cluster.forming", "members", list.String())
}

// adoptLongerList reads the settings again. If they list own and other members, it makes that the current value of the
// setting, and returns it. Otherwise it returns nil, also for invalid settings, which may be half edited.
func (p *process) adoptLongerList(own config.Member) []config.Member {
	if info, err := os.Stat(p.sources.File); err != nil || !info.Mode().IsRegular() {
		return nil // a pipe can be read only once
	}
	values, err := p.sources.Load()
	if err != nil {
		return nil
	}
	cfg, err := values.Parse()
	if err != nil || len(cfg.Members) == 1 || !slices.Contains(cfg.Members, own) {
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.values = slices.Clone(p.values)
	*p.values.Of("members") = *values.Of("members")
	return cfg.Members
}

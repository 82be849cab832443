package gateway

import "slices"

// The clients of Artemis and HornetQ take all connections to a node for one resource manager, whatever their users. A
// transaction manager therefore joins a second user's session to the branch of the first, and decides it on the first.
//
// Such a guest must name the xid, and connect from the same host as the user who started the branch, because one
// transaction manager runs both. Its work is checked against its own permissions. It can make the branch fail, as any
// participant can, but it cannot prepare or commit it, and cannot see it in a recovery scan.

// branchOrigin is how a guest finds a branch.
type branchOrigin struct{ host, name string }

func (b *Branch) origin() branchOrigin { return branchOrigin{b.x.c.opts.Host, b.name} }

func (b *Branch) isGuestOf(s *sharedBranch) bool { return s.key.principal != b.x.c.opts.Principal }

// findAsGuest returns another user's branch that b's user has joined or, with joins, may join. It returns nil if
// several users have started the xid, because the work could end up in the wrong branch.
func (bt *branchTable) findAsGuest(b *Branch, joins bool) *sharedBranch {
	started := bt.byOrigin[b.origin()]
	for _, s := range started {
		if slices.ContainsFunc(s.shares, func(p *share) bool { return p.user == b.x.c.opts.Principal }) {
			return s
		}
	}
	if joins && len(started) == 1 {
		return started[0]
	}
	return nil
}

func (bt *branchTable) forgetOrigin(s *sharedBranch) {
	rest := slices.DeleteFunc(bt.byOrigin[s.origin], func(other *sharedBranch) bool { return other == s })
	bt.byOrigin[s.origin] = rest
	if len(rest) == 0 {
		delete(bt.byOrigin, s.origin)
	}
}

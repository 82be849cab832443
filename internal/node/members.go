package node

import (
	"context"
	"encoding/hex"
	"slices"
	"time"

	"github.com/oncemq/oncemq/internal/admin"
	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/security/certs"
)

// members implements admin.Members.
type members struct{ node *Node }

// Cluster implements admin.Members.
func (m *members) Cluster(ctx context.Context) (adminapi.Cluster, error) {
	r := m.node.replica
	identity, err := r.Identity()
	if err != nil {
		return adminapi.Cluster{}, err
	}
	c := adminapi.Cluster{ID: hex.EncodeToString(identity.Cluster[:]), Timeline: identity.Timeline, Node: identity.Node}
	found := make(chan adminapi.Cluster, 1)
	err = admin.ReadState(ctx, r, func(v *state.View) {
		counts := countsOf(v)
		config, _ := v.Configuration()
		for i, x := range v.Members() {
			x.Role = settledRole(&config, x.ID)
			c.Members = append(c.Members, member(&x, counts[i].connections))
		}
		addVersions(v, &c)
		if age, ok := v.BackupAge(r.ClusterTime(time.Now()).UnixMilli()); ok {
			c.BackupAge = new(float64(age) / 1000)
		}
		c.Site = v.ActiveSite()
		for _, t := range v.Tokens() {
			c.Tokens = append(c.Tokens, adminapi.OpenToken{
				Expires: time.UnixMilli(t.Expires).UTC(), Replace: uint64(t.Replace),
			})
		}
		found <- c
	})
	if err != nil {
		return adminapi.Cluster{}, err
	}
	c = <-found
	status := r.Status()
	c.Forming = m.node.opts.formation.fault()
	c.Leader = uint64(status.Leader)
	avoiding := m.node.avoidingNodes()
	for i := range c.Members {
		c.Members[i].AvoidsLeading = slices.Contains(avoiding, command.NodeID(c.Members[i].Node))
		c.Members[i].Lag = lagOf(&status, c.Members[i].Node)
	}
	return c, nil
}

// addVersions fills in the feature levels, the skipped entries and the last "cluster set-time".
func addVersions(v *state.View, c *adminapi.Cluster) {
	c.Level, c.LevelBy = v.Level()
	c.Supported = command.Level
	for _, x := range v.Members() {
		if !x.Leaving && (x.Up || !x.StandsBy()) {
			c.Supported = min(c.Supported, x.Level)
		}
	}
	for _, s := range v.Skips() {
		c.Skipped = append(c.Skipped, s.Index)
	}
	if t := v.TimeSet(); t.Index != 0 {
		c.TimeSet = &adminapi.TimeSet{
			Entry: t.Index, From: time.UnixMilli(t.From).UTC(), To: time.UnixMilli(t.To).UTC(), Node: uint64(t.Node), By: t.By,
		}
	}
}

func member(x *state.MemberInfo, connections int) adminapi.Member {
	role := roleOf(x.Role)
	if x.StandsBy() {
		role = adminapi.RoleStandby
	}
	return adminapi.Member{
		Node: uint64(x.ID), Name: x.Name, Site: x.Site, Role: role, Leaving: x.Leaving, Up: x.Up,
		Connections: uint64(connections), Level: x.Level,
		Peer: x.Addresses.Peer, AMQP: advertised(x.Addresses.AMQP), AMQPS: advertised(x.Addresses.AMQPS),
		Admin: x.Addresses.Admin, Added: time.UnixMilli(x.Added).UTC(),
	}
}

// Token implements admin.Members.
func (m *members) Token(ctx context.Context, lifetime time.Duration, replace uint64, site string) (
	adminapi.JoinToken, command.Effect, error,
) {
	n := m.node
	if n.peerTLS.peers == nil {
		return adminapi.JoinToken{}, command.Effect{}, admin.ErrNoJoining
	}
	if len(n.opts.formation.list()) == 1 && replace == 0 {
		return adminapi.JoinToken{}, command.Effect{}, admin.ErrListOfOne
	}
	addresses, err := m.addresses(ctx)
	if err != nil {
		return adminapi.JoinToken{}, command.Effect{}, err
	}
	expires := n.replica.ClusterTime(time.Now()).Add(lifetime)
	t := certs.NewToken(certs.Fingerprint(n.peerTLS.peers.CACertificate()), addresses)
	eff, err := n.replica.Request(ctx, &command.TokenPut{
		Hash: t.Hash(), Expires: expires.UnixMilli(), Replace: command.NodeID(replace), Site: site,
	})
	if err != nil || eff.Refusal != nil {
		return adminapi.JoinToken{}, eff, err
	}
	n.opts.Logger.Info("a join token was created", "event", "audit.member", "expires", expires, "replace", replace,
		"site", site)
	return adminapi.JoinToken{Token: t.Text(), Expires: expires.UTC().Truncate(time.Second)}, eff, nil
}

// addresses returns the members' peer addresses, this node's first.
func (m *members) addresses(ctx context.Context) ([]string, error) {
	found := make(chan []string, 1)
	err := m.node.replica.Read(ctx, func(x *state.View) {
		var all []string
		for _, info := range x.Members() {
			if a := info.Addresses.Peer; a != "" && !info.Leaving {
				all = append(all, a)
			}
		}
		found <- all
	})
	if err != nil {
		return nil, err
	}
	own := m.node.peerTLS.address
	all := append([]string{own}, slices.DeleteFunc(<-found, func(a string) bool { return a == own })...)
	return all[:min(len(all), certs.MaxTokenAddresses)], nil
}

// Remove implements admin.Members.
func (m *members) Remove(ctx context.Context, nodes []uint64) (command.Effect, error) {
	var ids []command.NodeID
	for _, id := range nodes {
		ids = append(ids, command.NodeID(id))
	}
	slices.Sort(ids)
	ids = slices.Compact(ids)
	eff, err := m.node.replica.Request(ctx, &command.MemberRemove{Nodes: ids})
	if err == nil && eff.Refusal == nil {
		m.node.opts.Logger.Info("removing nodes from the cluster", "event", "audit.member", "nodes", ids)
	}
	return eff, err
}

// settledRole is the role that operators are shown. A new voter counts as a learner until the joint change has ended:
// up to then the cluster still needs a majority of the old voters, and survives no more failures than before.
func settledRole(c *state.Configuration, id command.NodeID) state.Role {
	role := c.Role(id)
	if role == state.RoleVoter && c.Joint() && !slices.Contains(c.Outgoing, id) {
		return state.RoleLearner
	}
	return role
}

// roleOf returns the name of a role in the admin API.
func roleOf(r state.Role) string {
	switch r {
	case state.RoleVoter, state.RoleOutgoing:
		return "voter"
	case state.RoleLearner:
		return "learner"
	default:
		return "joining"
	}
}

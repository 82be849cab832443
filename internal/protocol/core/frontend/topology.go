package frontend

import (
	"fmt"
	"slices"

	"github.com/oncemq/oncemq/internal/protocol"
	"github.com/oncemq/oncemq/internal/protocol/core"
)

// ring is what a client has been told about the cluster. Older clients fail over only to the one backup of their node,
// so each healthy node is announced with the next healthy node as its backup.
type ring struct {
	socket    protocol.Socket
	clusterID string
	members   []protocol.Member // the healthy ones
	event     int64             // of the latest announcement
}

func (r *ring) nodeID(m protocol.Member) string { return fmt.Sprintf("%s-%d", r.clusterID, m.ID) }

// announce sends the topology if it has changed, or in any case with force.
func (c *control) announce(force bool) {
	if c.claimed == 0 {
		return
	}
	r, topology := &c.ring, c.cfg.Cluster.Topology(c.ring.socket)
	healthy := slices.DeleteFunc(slices.Clone(topology.Members), func(m protocol.Member) bool { return !m.Up && !m.Self })
	if !force && slices.Equal(healthy, r.members) {
		return
	}
	r.clusterID, r.event = topology.ClusterID, max(r.event+1, c.cfg.Now().UnixMilli())
	for _, old := range r.members {
		if !slices.ContainsFunc(healthy, func(m protocol.Member) bool { return m.ID == old.ID }) {
			c.write(core.ChannelPing, &core.Topology{
				Exit: true, Node: r.nodeID(old), Event: r.event, Version: c.codec.Version,
			})
		}
	}
	r.members = healthy
	for i, m := range healthy {
		p := core.Topology{Node: r.nodeID(m), Event: r.event, Last: i == len(healthy)-1, Version: c.codec.Version}
		// A single node gives no address. The client then keeps its own, with its TLS settings and any port mapping.
		if len(healthy) > 1 {
			p.Live, p.Backup = c.connector(m), c.connector(healthy[(i+1)%len(healthy)])
		}
		c.write(core.ChannelPing, &p)
	}
}

func (c *control) connector(m protocol.Member) *core.Connector {
	return core.NewConnector(c.codec.Version, fmt.Sprint("oncemq-", m.ID), m.Host, int(m.Port), c.ring.socket.Secure)
}

// redirect tells the client to move to another node, if there is one. spread chooses among them.
func (c *control) redirect(spread uint64) {
	c.announce(false)
	r := &c.ring
	self := slices.IndexFunc(r.members, func(m protocol.Member) bool { return m.Self })
	if self < 0 || len(r.members) < 2 {
		return
	}
	to := r.members[(self+1+int(spread%uint64(len(r.members)-1)))%len(r.members)]
	c.write(core.ChannelPing, &core.Disconnect{
		Node: r.nodeID(r.members[self]), Reason: core.DisconnectRedirect, Target: r.nodeID(to), Connector: c.connector(to),
	})
}

package node

import (
	"context"
	"net"

	"github.com/oncemq/oncemq/internal/bridge/host"
	"github.com/oncemq/oncemq/internal/broker/command"
)

// runBridges runs the cluster's bridges while this node is the leader, until ctx ends.
func (n *Node) runBridges(ctx context.Context) {
	amqp := n.allProtocols()[0] // a bridge speaks AMQP to its own node, even if clients may not
	h := host.Host{
		Node: command.NodeID(n.opts.Config.Node), Replica: n.replica, Logger: n.opts.Logger,
		DialLocal:  func() (net.Conn, error) { return n.server.Dial(amqp, command.BridgePrincipal) },
		SecretsDir: n.opts.process.bridgeSecrets,
		Budget:     n.budget,
		Term: func() uint64 {
			if st := n.replica.Status(); st.Leader == st.Node && st.Role == "leader" && n.opts.formation.serves() {
				return st.Term
			}
			return 0
		},
	}
	h.Run(ctx)
}

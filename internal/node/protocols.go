package node

import (
	"fmt"

	"github.com/oncemq/oncemq/internal/protocol"
	"github.com/oncemq/oncemq/internal/protocol/amqp/frontend"
)

// protocols lists the wire protocols that the node serves. The first one is the default.
func (n *Node) protocols() []protocol.Protocol {
	cfg := n.opts.Config
	return []protocol.Protocol{
		frontend.New(frontend.Config{
			ContainerID: fmt.Sprintf("oncemq-%d", cfg.Node), Version: n.opts.Version, Servers: n.servers,
			IdleTimeout: cfg.IdleTimeout,
		}),
	}
}

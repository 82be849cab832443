package node

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/oncemq/oncemq/internal/protocol"
	"github.com/oncemq/oncemq/internal/protocol/amqp/frontend"
	corefrontend "github.com/oncemq/oncemq/internal/protocol/core/frontend"
	openmqfrontend "github.com/oncemq/oncemq/internal/protocol/openmq/frontend"
	openwirefrontend "github.com/oncemq/oncemq/internal/protocol/openwire/frontend"
	stompfrontend "github.com/oncemq/oncemq/internal/protocol/stomp/frontend"
	"github.com/oncemq/oncemq/internal/server"
)

// protocols lists the wire protocols that the setting "protocols" has chosen. The first one is the default.
func (n *Node) protocols() []protocol.Protocol {
	return slices.DeleteFunc(n.allProtocols(), func(p protocol.Protocol) bool {
		return !n.opts.Config.Serves(server.ProtocolName(p))
	})
}

// allProtocols lists the wire protocols that the binary has.
func (n *Node) allProtocols() []protocol.Protocol {
	cfg := n.opts.Config
	return []protocol.Protocol{
		frontend.New(frontend.Config{
			ContainerID: fmt.Sprintf("oncemq-%d", cfg.Node), Version: n.opts.Version, Cluster: topology{n},
			IdleTimeout: cfg.IdleTimeout,
		}),
		openmqfrontend.New(openmqfrontend.Config{Cluster: topology{n}, Login: cfg.OpenMQLogin, IdleTimeout: cfg.IdleTimeout}),
		corefrontend.New(corefrontend.Config{Cluster: &backupTopology{node: n}, Now: time.Now, Random: rand.Uint64}),
		stompfrontend.New(stompfrontend.Config{
			Version: n.opts.Version, AsActiveMQ: cfg.STOMPAsActiveMQ, Cluster: topology{n},
		}),
		openwirefrontend.New(openwirefrontend.Config{Cluster: likelyTopology{n}, Fence: n.fence, Version: n.opts.Version}),
	}
}

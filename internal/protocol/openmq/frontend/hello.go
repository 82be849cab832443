package frontend

import (
	"encoding/binary"
	"fmt"
	"strings"

	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/protocol"
	"github.com/oncemq/oncemq/internal/protocol/openmq"
)

// The protocol levels of Open MQ 4.5 and of 5.0 to 6.7.
const (
	oldestLevel = 450
	newestLevel = 500
)

// hello is what HELLO says about a client.
type hello struct {
	// instance identifies one JMS connection across its reconnects. The client keeps it as the store session.
	instance int64
	// attempt counts the instance's connections from 1. The client keeps it in the connection ID.
	attempt uint32
	level   int32
	version string
	// cluster is the ID of the cluster that the instance first connected to, or empty for a new instance.
	cluster string
	// socket is the client's connection, and brokers the last list of nodes that it was sent.
	socket  protocol.Socket
	brokers string
}

// readHello reads HELLO, and draws an identity for a client that brings none.
func readHello(p *openmq.Packet, cfg *Config) (h hello) {
	h.level, _ = p.Properties.Int("JMQProtocolLevel")
	h.version, _ = p.Properties.String("JMQVersion")
	h.instance, _ = p.Properties.Long("JMQStoreSession")
	if h.instance <= 0 {
		h.instance, h.attempt = randomID(cfg), 1
		return h
	}
	h.cluster, _ = p.Properties.String("JMQClusterID")
	previous, _ := p.Properties.Long("JMQConnectionID")
	h.attempt = uint32(previous) + 1
	return h
}

// restored reports whether the client has known another cluster, as it has after a restore or a promotion.
func (h *hello) restored(cluster protocol.Cluster) bool {
	return h.cluster != "" && h.cluster != cluster.Topology(protocol.Socket{}).ClusterID
}

// randomID returns a random number above 0.
func randomID(cfg *Config) int64 {
	var b [8]byte
	cfg.Random(b[:])
	return max(1, int64(binary.BigEndian.Uint64(b[:])>>1))
}

// identity names the client in the cluster, so that its new connection ends its previous one.
func (h *hello) identity() gateway.Hello {
	id := gateway.Hello{ClientID: fmt.Sprintf("openmq-%016x", h.instance), Attempt: h.attempt}
	binary.BigEndian.PutUint64(id.Nonce[:], uint64(h.instance))
	return id
}

// describeBroker adds the parameters of a successful HELLO_REPLY. There is no JMQBrokerSessionID, because a client
// that gets one joins XA transactions across connections, and their work is collected for each connection.
func (h *hello) describeBroker(reply *openmq.Packet, cluster protocol.Cluster, socket protocol.Socket) {
	topology := cluster.Topology(socket)
	reply.Properties.AddBool("JMQHA", true).
		AddLong("JMQConnectionID", h.instance>>32<<32|int64(h.attempt)).AddLong("JMQStoreSession", h.instance).
		AddInt("JMQProtocolLevel", min(h.level, newestLevel)).AddString("JMQVersion", h.version).
		AddString("JMQClusterID", topology.ClusterID)
	h.socket = socket
	h.brokers = brokerList(topology, socket.Secure)
	if h.brokers != "" {
		reply.Properties.AddString("JMQBrokerList", h.brokers)
	}
}

// announceBrokers sends the list of nodes if it has changed. The list has replaced the client's own addresses, so the
// client would otherwise never find a node or a site that has joined since.
func (c *conn) announceBrokers() {
	h := &c.hello
	if h.attempt == 0 || c.opening != nil {
		return
	}
	list := brokerList(c.cfg.Cluster.Topology(h.socket), h.socket.Secure)
	if list == "" || list == h.brokers {
		return
	}
	h.brokers = list
	info := c.out.packet(openmq.Info, 0)
	info.Properties.AddInt("JMQRequestType", openmq.InfoStatus).AddString("JMQBrokerList", list)
	info.Body = []byte(openmq.InfoOtherBroker)
	c.out.write()
}

// brokerList orders the nodes for the next reconnect, in which each dead address costs the client 3 s. The list is
// empty if it must not replace the client's.
func brokerList(topology protocol.Topology, secure bool) string {
	if !topology.Complete {
		return ""
	}
	members := topology.FailoverOrder()
	format := "mqtcp://%s:%d/jms"
	if secure {
		format = "mqssl://%s:%d/ssljms"
	}
	urls := make([]string, len(members))
	for i, m := range members {
		if strings.Contains(m.Host, ":") {
			m.Host = "[" + m.Host + "]"
		}
		urls[i] = fmt.Sprintf(format, m.Host, m.Port)
	}
	return strings.Join(urls, ",")
}

// supportsBasic reports whether the client can log in with basic. From 6.3 on, imq.jar lacks a class that this needs.
func (h *hello) supportsBasic() bool {
	var major, minor int
	_, _ = fmt.Sscanf(h.version, "%d.%d", &major, &minor) // what cannot be read counts as old
	return major < 6 || (major == 6 && minor < 3)
}

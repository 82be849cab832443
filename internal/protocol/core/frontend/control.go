package frontend

import (
	"errors"
	"fmt"
	"time"

	"github.com/oncemq/oncemq/internal/protocol"
	"github.com/oncemq/oncemq/internal/protocol/core"
	"github.com/oncemq/oncemq/internal/protocol/wire"
)

// defaultTTL is how long a client may be silent until its first ping names a time.
const defaultTTL = time.Minute

// control is the part of a connection that works before the login as after it: the output, and channels 0 and 1 except
// for the creation of sessions. The handshake passes it on to the codec.
type control struct {
	cfg   *Config
	codec core.Codec
	out   wire.Output

	greeted bool
	// claimed is the newest version that the client speaks, or 0 until it has said so.
	claimed core.Version
	// ttl is how long the client may be silent, or 0 for no limit.
	ttl  time.Duration
	ring ring
	// reattaching is set between a refused re-attachment and the session that replaces it.
	reattaching bool
}

func newControl(cfg *Config, socket protocol.Socket) *control {
	return &control{cfg: cfg, ttl: defaultTTL, ring: ring{socket: socket}}
}

// write queues a packet.
func (c *control) write(channel int64, p core.Packet) {
	c.out.Bytes = c.codec.Append(c.out.Bytes, channel, p)
}

// readGreeting consumes the bytes with which a client begins, once they are all there. Clients of version 123
// have none.
func (c *control) readGreeting(b []byte) (consumed int, err error) {
	if c.greeted || len(b) < core.GreetingSize {
		return 0, nil
	}
	switch greeting := string(b[:core.GreetingSize]); {
	case b[0] == 0: // the length of a first frame
		c.codec.Version, c.greeted = core.VersionHornetQ23, true
		return 0, nil
	case greeting == core.GreetingHornetQ:
		c.codec.Version = core.VersionHornetQ
	case greeting == core.GreetingArtemis:
		c.codec.Version = core.VersionArtemis
	default:
		return 0, errors.New("the connection begins with neither ARTEMIS nor HORNETQ")
	}
	c.greeted = true
	return core.GreetingSize, nil
}

// handle answers a frame of a channel below the first session's. It returns a request for a session to its caller. An
// error means that the connection must be closed.
func (c *control) handle(f core.Frame) (*core.CreateSession, error) {
	if f.Channel != core.ChannelPing && f.Channel != core.ChannelControl {
		return nil, fmt.Errorf("channel %d is for connections between Artemis brokers, which are not supported", f.Channel)
	}
	packet, err := c.codec.Decode(f)
	if err != nil {
		return nil, err
	}
	switch p := packet.(type) {
	case *core.Ping:
		c.ttl = time.Duration(min(max(p.TTL, 0), 1<<40)) * time.Millisecond
		c.write(core.ChannelPing, p)
	case *core.SubscribeTopology:
		return nil, c.subscribe(p)
	case *core.CheckFailover:
		c.write(core.ChannelControl, &core.CheckFailoverReply{OK: true}) // every node can replace every other
	case *core.Reattach:
		c.reattaching = true
		c.write(core.ChannelControl, &core.ReattachReply{LastReceived: -1})
	case *core.CreateSession:
		return p, nil
	default:
		return nil, fmt.Errorf("%v is not valid on channel %d", f.Type, f.Channel)
	}
	return nil, nil
}

func (c *control) subscribe(p *core.SubscribeTopology) error {
	if p.Cluster {
		return errors.New("an Artemis or HornetQ broker cannot form a cluster with OncemQ")
	}
	if c.claimed == 0 {
		c.claimed = max(p.Version, 1)
		if v := min(p.Version, core.Newest); v.Supported() {
			c.codec.Version = v
		}
	}
	c.announce(true)
	return nil
}

// checkVersion refuses a client whose packets this adapter would misread. Such a client still gets the topology,
// because only the answer to a request for a session can tell it why.
func (c *control) checkVersion() *core.Exception {
	if min(c.claimed, core.Newest).Supported() {
		return nil
	}
	return exception(core.CodeVersion,
		"core protocol version %d is not supported: use the client of HornetQ 2.3 or 2.4, or of Artemis 2", c.claimed)
}

// refuseSession answers a request for a session with an error.
func (c *control) refuseSession(e *core.Exception) {
	e.Correlation = core.NoCorrelation
	c.write(core.ChannelControl, e)
}

// abortRestore fails the request for a session that a client is restoring. During a failover the client ignores the end
// of the socket, and would wait for its whole call time-out before it tries another node.
func (c *control) abortRestore() {
	c.refuseSession(exception(core.CodeNotConnected, "this node cannot serve clients now: connect to another node"))
}

// restores reports whether a request for a session is part of a failover.
func (c *control) restores(p *core.CreateSession) bool { return c.reattaching || ticketIn(p) != 0 }

// ping shows the client that the node is alive.
func (c *control) ping() {
	if c.greeted {
		c.write(core.ChannelPing, &core.Ping{TTL: -1})
	}
}

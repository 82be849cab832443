package frontend

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/protocol"
	"github.com/oncemq/oncemq/internal/protocol/openwire"
)

const (
	// The client's silence that ends a connection is its own choice, within these limits.
	minInactivity = 100 * time.Millisecond
	maxInactivity = 24 * time.Hour
)

var (
	errNoGreeting = errors.New("the first frame must be the only WireFormatInfo")
	errNetwork    = errors.New("networks of brokers are not supported: use a bridge")
)

// transport is what the handshake passes on to the connection.
type transport struct {
	output
	cfg    *Config
	socket protocol.Socket
	// greeting is the client's, or nil before it has come.
	greeting *openwire.WireFormatInfo
	// inactivity is the agreed limit on silence, or 0 for none.
	inactivity time.Duration
	// answered is the ledger whose answers were repeated before the greeting. It is zero without a valid token.
	answered command.Ledger
}

func newTransport(cfg *Config, socket protocol.Socket) *transport {
	return &transport{cfg: cfg, socket: socket, output: output{codec: openwire.Codec{Version: openwire.MaxVersion}}}
}

// greet answers the client's greeting.
func (t *transport) greet(p *openwire.WireFormatInfo) error {
	if p.Version < openwire.MinVersion {
		return fmt.Errorf("OpenWire version %d is not supported: use a client with version %d or later",
			p.Version, openwire.MinVersion)
	}
	t.greeting = p
	t.codec.Version = min(p.Version, openwire.MaxVersion)
	t.codec.Jakarta = p.UsesJakarta()
	if p.MaxInactivity > 0 {
		asked := time.Duration(min(p.MaxInactivity, maxInactivity.Milliseconds())) * time.Millisecond
		t.inactivity = max(asked, minInactivity)
	}
	// By default the client sends no heartbeat in its first 10 s, however short its limit on silence is.
	firstBeat := min(p.InitialDelay, t.inactivity.Milliseconds()/3)
	// There is no limit on frames, because a client would replay a transaction with a larger one for ever.
	t.write(&openwire.WireFormatInfo{
		Version: openwire.MaxVersion, MaxInactivity: t.inactivity.Milliseconds(), InitialDelay: firstBeat,
		MaxFrameSize: math.MaxInt64, TCPNoDelay: true, ProviderName: "OncemQ", ProviderVersion: t.cfg.Version,
	})
	// With a common ID, transaction managers would join the XA branches of connections to different nodes.
	t.write(&openwire.BrokerInfo{BrokerID: fmt.Sprintf("ID:oncemq-%016x", t.random()), Name: "oncemq"})
	return nil
}

func (t *transport) random() uint64 {
	var b [8]byte
	t.cfg.Random(b[:])
	return binary.BigEndian.Uint64(b[:])
}

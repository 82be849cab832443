package frontend

import (
	"errors"
	"testing"

	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/protocol/core"
	"github.com/oncemq/oncemq/internal/testing/gatewaytest"
)

func TestClientThatIsRestoringASessionLearnsThatTheNodeGivesUp(t *testing.T) {
	t.Parallel()
	var codec gateway.Codec
	r := &rig{t: t, Broker: gatewaytest.NewBroker(t, func(c *gateway.Conn) gateway.Codec {
		codec = newProtocol(threeNodes()).Codec(c)
		return codec
	})}
	old := r.session(core.Newest, autoAck)
	r.Stall(true)
	defer r.Stall(false)
	closeWhileWaiting := func(request core.CreateSession) error {
		c := r.connect(core.Newest)
		if _, err := c.open(request); !errors.Is(err, gatewaytest.ErrNoAnswer) {
			t.Fatalf("without a majority: %v", err)
		}
		codec.Closed(nil, false)
		_, err := reply[*core.SessionCreated](c.channel(core.ChannelControl))
		return err
	}
	r.fails(closeWhileWaiting(old.request), core.CodeNotConnected)
	if err := closeWhileWaiting(autoAck); !errors.Is(err, gatewaytest.ErrNoAnswer) {
		t.Errorf("a new session got %v, although its client would fail over and ask again", err)
	}
}

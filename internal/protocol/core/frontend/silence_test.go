package frontend

import (
	"testing"

	"github.com/oncemq/oncemq/internal/protocol/core"
	"github.com/oncemq/oncemq/internal/testing/gatewaytest"
)

func TestSilence(t *testing.T) {
	t.Parallel()
	ping := &core.Ping{TTL: gatewaytest.SilenceLimit.Milliseconds()}
	codec := core.Codec{Version: core.Newest}
	gatewaytest.RunSilence(t, gatewaytest.Driver{
		Adapter: newProtocol(threeNodes()).Codec,
		Dial: func(w *gatewaytest.Wire, name string) (gatewaytest.Client, error) {
			c := newClient(w, core.Newest)
			c.channel(core.ChannelPing).post(ping)
			return openSuite(c, name, false)
		},
	}, codec.Append(nil, core.ChannelPing, ping))
}

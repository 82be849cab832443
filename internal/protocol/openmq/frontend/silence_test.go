package frontend

import (
	"testing"

	"github.com/oncemq/oncemq/internal/protocol/openmq"
	"github.com/oncemq/oncemq/internal/testing/gatewaytest"
)

func TestSilence(t *testing.T) {
	t.Parallel()
	gatewaytest.RunSilence(t, gatewaytest.Driver{
		Adapter: New(Config{IdleTimeout: gatewaytest.SilenceLimit}).Codec,
		Dial:    func(w *gatewaytest.Wire, _ string) (gatewaytest.Client, error) { return (&driver{}).Reconnect(w) },
	}, new(client).ask(newPacket(openmq.Ping)))
}

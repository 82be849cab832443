package frontend

import (
	"testing"

	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/testing/gatewaytest"
)

func TestSilence(t *testing.T) {
	t.Parallel()
	gatewaytest.RunSilence(t, gatewaytest.Driver{
		Adapter: New(Config{IdleTimeout: gatewaytest.SilenceLimit}).Codec,
		Dial: func(w *gatewaytest.Wire, name string) (gatewaytest.Client, error) {
			return (&suiteClient{name: name, awaitsOpen: true}).Reconnect(w)
		},
	}, amqp.AppendFrame(nil, 0, &amqp.Flow{Echo: true}, nil))
}

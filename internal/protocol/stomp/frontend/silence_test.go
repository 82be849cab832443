package frontend

import (
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/testing/gatewaytest"
)

func TestSilence(t *testing.T) {
	t.Parallel()
	gatewaytest.RunSilence(t, gatewaytest.Driver{
		Adapter: adapter,
		Dial: func(w *gatewaytest.Wire, _ string) (gatewaytest.Client, error) {
			c, err := dial(w, "heart-beat:1250,0") // two of them, and minBeat
			return &driver{client: c}, err
		},
	}, []byte("SEND\ndestination:q\nreceipt:"+strings.Repeat("r", 1000)+"\n\n\x00"))
}

package frontend_test

import (
	"testing"

	"github.com/oncemq/oncemq/internal/protocol/openwire"
	"github.com/oncemq/oncemq/internal/testing/gatewaytest"
)

func TestSilence(t *testing.T) {
	t.Parallel()
	// The adapter allows a third more than the client asks for.
	mode := clientMode{version: openwire.MaxVersion, inactivity: gatewaytest.SilenceLimit * 3 / 4}
	request := &openwire.KeepAliveInfo{}
	request.ResponseRequired = true
	codec := openwire.Codec{Version: mode.version}
	gatewaytest.RunSilence(t, mode.driver(), codec.Append(nil, request))
}

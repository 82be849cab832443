package frontend

import (
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/gateway/gatewaytest"
	"github.com/oncemq/oncemq/internal/protocol/wire"
)

func TestSilenceCountsFromTheLastSignOfLife(t *testing.T) {
	wire := connect(t, gatewaytest.NewBroker(t, adapter), "heart-beat:1000,0").wire
	wire.StayAlive(time.Minute)
	if reason := wire.EndReason(); reason != "" {
		t.Fatalf("a living client was cut off: %s", reason)
	}
	wire.Wait(time.Minute)
	if reason := wire.EndReason(); !strings.Contains(reason, "heart-beats") {
		t.Errorf("the reason for ending a silent client is %q", reason)
	}
}

func TestUnreadReceiptsDoNotExcuseSilence(t *testing.T) {
	u := connect(t, gatewaytest.NewBroker(t, adapter), "heart-beat:1000,0")
	u.wire.Stick()
	const size = 1000
	request := []byte("SEND\ndestination:q\nreceipt:" + strings.Repeat("r", size) + "\n\n\x00")
	for range wire.MaxReplyBytes/size + 10 {
		u.wire.Exchange(request)
	}
	if u.wire.Unread() == 0 {
		t.Fatal("the node takes requests without a limit")
	}
	u.wire.Wait(time.Minute)
	if reason := u.wire.EndReason(); !strings.Contains(reason, "heart-beats") {
		t.Errorf("the reason for ending a frozen client is %q", reason)
	}
}

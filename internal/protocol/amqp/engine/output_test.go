package engine

import (
	"bytes"
	"testing"

	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

func TestBurstOfTransfersReusesOneBuffer(t *testing.T) {
	n := newPair(t, Config{})
	out, in := n.link(amqp.ReceiverSettleFirst)
	testkit.Must(t, in.SetCredit(10, false))
	n.run()
	buffer := make([]byte, 1<<16)
	for _, body := range []string{"first", "second", "third"} {
		mustSend(t, out, body, body)
		got := n.client.c.TakeOutput(buffer, n.now)
		if !bytes.HasSuffix(got, []byte(body)) || &got[0] != &buffer[0] {
			t.Fatalf("the %s transfer is not in the buffer that was given back: %q", body, got)
		}
	}
}

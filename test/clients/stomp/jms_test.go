package stomp

import (
	"fmt"
	"net"
	"testing"

	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
	"github.com/oncemq/oncemq/test/harness/stomp"
	"github.com/oncemq/oncemq/test/harness/stompconn"
)

func TestTextAndBytesCrossToJMSAndBack(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	cluster.NeedSetup(t, "../../harness/jms/target/ready")
	c, tcp, _ := startNode(t)
	conn := must(stompconn.Open(must(net.Dial("tcp", tcp))))
	defer func() { c.Check(conn.Close()) }()
	headers := []string{
		"destination", "/queue/requests", "reply-to", "/temp-queue/r", "correlation-id", "c", "type", "t", "n", "007",
	}
	conn.Put("SEND", []byte("grüße"), headers...)
	conn.Put("SEND", []byte{0, 255}, append(headers, "receipt", "r")...)
	must(conn.Next())
	out, err := stomp.Command("java", "-cp", "../../harness/jms/target/lib/*", "Echo.java", "amqp://"+tcp).CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	for _, want := range []string{`text "grüße" c String 007 t 7`, ` "\x00\xff" c String 007 t 7`} {
		f := must(conn.Next())
		got := fmt.Sprintf("%s %q %s %s %s", f.Get("amq-msg-type"), f.Body, f.Get("correlation-id"), f.Get("seen"),
			f.Get("number"))
		if got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

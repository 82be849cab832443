package cli

import (
	"bufio"
	"io"
	"net"
	"strings"

	"github.com/oncemq/oncemq/internal/testing/testkit"
)

func createSaysWhatItMadePermanent(o operator, n testNode) {
	conn, err := new(net.Dialer).DialContext(o.Context(), "tcp", strings.TrimPrefix(n.url, "amqp://"))
	testkit.Must(o, err)
	defer func() { testkit.Must(o, conn.Close()) }()
	_, err = io.WriteString(conn, "CONNECT\n\n\x00"+
		"SUBSCRIBE\nid:1\ndestination:/queue/brief\nauto-delete:true\n\n\x00"+
		"SUBSCRIBE\nid:2\ndestination:/topic/brief.t::brief\nauto-delete:true\nreceipt:1\n\n\x00")
	testkit.Must(o, err)
	frames := bufio.NewReader(conn)
	for _, want := range []string{"CONNECTED", "RECEIPT"} {
		frame, err := frames.ReadString(0)
		testkit.Must(o, err)
		wantText(o.T, "the answer", frame, want)
	}
	for _, line := range []string{"queue create brief", "sub create brief.t brief"} {
		wantText(o.T, line, o.run(exitOK, line), "already there, and is now permanent")
		if got := o.run(exitOK, line); strings.Contains(got, "permanent") {
			o.Errorf("%s, repeated: %s", line, got)
		}
	}
}

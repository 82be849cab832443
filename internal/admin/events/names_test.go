package events

import (
	"bytes"
	"strings"
	"testing"
)

func TestRecordsEndWithTheNamesOfTheirNodes(t *testing.T) {
	var out bytes.Buffer
	l := New(Handler(&out, false))
	l.NameNodes(func() map[uint64]string { return map[uint64]string{3: "mq2"} })
	l.Logger().Info("x", "event", "raft.role", "leader", 3, "to", "3", "peer", 4, "term", 3)
	if want := "leader=3 to=3 peer=4 term=3 leader_name=mq2\n"; !strings.HasSuffix(out.String(), want) {
		t.Errorf("got %q, want the end %q", out.String(), want)
	}
	if got := l.Recent()[0].Attributes["leader_name"]; got != "mq2" {
		t.Errorf("the event has the name %q", got)
	}
}

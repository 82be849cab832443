package forwarding

import (
	"bytes"
	"testing"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// Each protocol encodes a body in its own way. None of that makes it another body, but a changed one is (C9).
func TestSameBodyIsARepeatInEveryProtocol(t *testing.T) {
	q := place{startSite(t, "east"), "q"}
	cluster.CLI(t, q.api.Addr, "", "queue", "create", "q")
	messages := []oncemq.Message{
		{DuplicateID: "text", Value: "größe"},
		{DuplicateID: "bytes", Data: []byte{0, 1, 2, 200}},
		{DuplicateID: "large", Data: bytes.Repeat([]byte("0123456789"), 30_000)},
		{DuplicateID: "empty", Data: []byte{}},
	}
	for _, sender := range protocols {
		for _, m := range messages {
			m.ID, m.CorrelationID = "ID:"+sender.name+m.DuplicateID, sender.name
			sender.send(t.Context(), q, &m)
		}
		other := &oncemq.Message{ID: "ID:" + sender.name, CorrelationID: "c", DuplicateID: "text", Value: sender.name}
		sender.send(t.Context(), q, other)
	}
	for queue, want := range map[string]int{"q": len(messages), "DLQ.q": len(protocols)} {
		if stored, _ := (place{q.site, queue}).browse(t.Context()); len(stored) != want {
			t.Errorf("%s has %d messages, want %d", queue, len(stored), want)
		}
	}
}

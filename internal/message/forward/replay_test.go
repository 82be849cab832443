package forward

import (
	"testing"

	"github.com/oncemq/oncemq/internal/message"
)

func TestNewWorkChangesEveryIDThatInboxesRead(t *testing.T) {
	const suffix = "#replay-0123456789ab"
	sent := message.AppendMessageAnnotations(nil, message.Map{{Key: message.Symbol(inboxID), Value: "ulong:7 p#from-1"}})
	sent = message.AppendProperties(sent, &message.Properties{MessageID: uint64(7), GroupID: "g"})
	sent = message.AppendApplicationProperties(sent, message.Map{{Key: "_HQ_DUPL_ID", Value: []byte{1}}})
	head := message.SplitHead(sent)
	head = message.SplitHead(Copy{Replay: "fix", Work: "0123456789ab"}.Head(&head))
	for want, got := range map[string][]byte{
		"fix":                head.Property(ReplayProperty).Name(),
		"g":                  head.GroupID(),
		"ulong:7" + suffix:   head.MessageID().Name(),
		"binary:01" + suffix: head.Property("_HQ_DUPL_ID").Name(),

		"ulong:7" + suffix + " p" + suffix + "#from-1": EntriesOf(head.MessageAnnotations).Get(inboxID).Name(),
	} {
		if string(got) != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}

	next := Copy{Work: "ba9876543210"}
	if again := next.newID("a" + suffix); again == next.newID("a") || again == "a"+suffix || withoutWork(again) != "a" {
		t.Errorf("a second replay gives %q", again)
	}
}

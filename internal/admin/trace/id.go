package trace

import (
	"bytes"
	"regexp"
	"strconv"
	"strings"

	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/message/forward"
	"github.com/oncemq/oncemq/internal/message/selector"
)

// These are the values of Step.Match, in order of precedence.
const (
	MessageID     = "message-id"
	DuplicateID   = "duplicate-id"
	CorrelationID = "correlation-id"
	// ReplayedID means that a replay has made the message's IDs from the one that was asked for.
	ReplayedID = "original-id"
)

// ID recognizes the messages that have one ID. It is not safe for concurrent use.
type ID struct {
	text     []byte
	fields   []idField
	sections selector.Message
}

type idField struct {
	name string
	test *selector.Selector
}

// ParseID accepts an ID in the spellings that a selector does, such as those of JMS for UUIDs and binary IDs.
func ParseID(text string) (*ID, error) {
	quoted := "'" + strings.ReplaceAll(text, "'", "''") + "'"
	duplicate := "_AMQ_DUPL_ID = " + quoted + " OR _HQ_DUPL_ID = " + quoted
	if n, err := strconv.ParseInt(text, 10, 64); err == nil && strconv.FormatInt(n, 10) == text {
		duplicate += " OR _AMQ_DUPL_ID = " + text + " OR _HQ_DUPL_ID = " + text
	}
	id := &ID{text: []byte(text)}
	for _, f := range []struct{ name, condition string }{
		{MessageID, "JMSMessageID = " + quoted}, {DuplicateID, duplicate}, {CorrelationID, "JMSCorrelationID = " + quoted},
	} {
		test, err := selector.Parse(f.condition)
		if err != nil {
			return nil, err
		}
		id.fields = append(id.fields, idField{f.name, test})
	}
	return id, nil
}

// match returns the name of the first field of a message's head that has the ID, or "".
func (id *ID) match(head []byte) string {
	h := message.SplitHead(head)
	id.sections.Properties, id.sections.ApplicationProperties = h.Properties, h.ApplicationProperties
	for _, f := range id.fields {
		if f.test.Match(&id.sections) {
			return f.name
		}
	}
	switch {
	case !bytes.Contains(head, replayStart):
	case id.isReplayed(h.MessageID()):
		return ReplayedID
	case id.isReplayed(h.Property("_AMQ_DUPL_ID")), id.isReplayed(h.Property("_HQ_DUPL_ID")):
		return ReplayedID
	}
	return ""
}

// A replay as new work adds replayMark to the IDs of its copies.
var (
	replayStart = []byte("#replay-")
	replayMark  = regexp.MustCompile(string(replayStart) + "[0-9a-f]{12}")
)

func (id *ID) isReplayed(value message.Encoded) bool {
	text, _ := value.Text()
	before, _, marked := bytes.Cut(text, replayStart)
	return marked && bytes.HasPrefix(id.text, before) && bytes.Equal(replayMark.ReplaceAll(text, nil), id.text)
}

// Replay returns the name of the replay that made the step's message, or "". Any sender can set the property, so it
// counts only together with the broker's mark.
func (x *Step) Replay() string {
	if message.Encoded(x.Located.Overlay).Lookup(forward.ReplayAnnotation) == nil {
		return ""
	}
	h := message.SplitHead(x.Head)
	return string(h.Property(forward.ReplayProperty).Name())
}

// MessageID returns the encoded ID of the step's message, or nil if it has none.
func (x *Step) MessageID() []byte {
	h := message.SplitHead(x.Head)
	return h.MessageID()
}

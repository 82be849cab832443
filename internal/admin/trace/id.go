package trace

import (
	"bytes"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/message/jms"
	"github.com/oncemq/oncemq/internal/message/selector"
	"github.com/oncemq/oncemq/internal/protocol/core"
)

// These are the values of Step.Match, in order of precedence.
const (
	MessageID     = "message-id"
	DuplicateID   = "duplicate-id"
	CorrelationID = "correlation-id"
	// ReplayedID means that a replay, or a client that sent it on, has made the message's IDs from that ID.
	ReplayedID = "original-id"
)

// ID recognizes the messages that have one ID. It is not safe for concurrent use.
type ID struct {
	// meant holds the IDs that the text may stand for, each as a JMSMessageID.
	meant []string
	// replyTo holds what Artemis's client shows for them, and so gives a reply as its correlation ID.
	replyTo []string
	// artemis is the text, if it has the form in which that client shows every ID.
	artemis string
	scratch []byte

	fields   []idField
	sections selector.Message
}

type idField struct {
	name string
	test *selector.Selector
}

// ParseID accepts an ID in the spellings that a selector does, and as clients print it.
func ParseID(text string) (*ID, error) {
	quoted := "'" + strings.ReplaceAll(text, "'", "''") + "'"
	duplicate := "_AMQ_DUPL_ID = " + quoted + " OR _HQ_DUPL_ID = " + quoted
	if n, err := strconv.ParseInt(text, 10, 64); err == nil && strconv.FormatInt(n, 10) == text {
		duplicate += " OR _AMQ_DUPL_ID = " + text + " OR _HQ_DUPL_ID = " + text
	}
	id := &ID{meant: meanings(text)}
	for _, meant := range id.meant {
		id.replyTo = append(id.replyTo, string(core.AppendShownID(nil, []byte(meant))))
	}
	if slices.Contains(id.replyTo, text) {
		id.artemis = text
	}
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
	own, correlation := h.MessageID(), correlationID(&h)
	duplicate := h.Property("_AMQ_DUPL_ID")
	if duplicate == nil {
		duplicate = h.Property("_HQ_DUPL_ID")
	}
	for i, value := range [...]message.Encoded{own, duplicate, correlation} {
		if f := id.fields[i]; value != nil && (f.test.Match(&id.sections) || id.is(value)) {
			return f.name
		}
	}
	switch {
	case slices.Contains(id.replyTo, string(correlation.Name())):
		return CorrelationID
	case id.isOriginalOf(own), id.isOriginalOf(duplicate):
		return ReplayedID
	}
	return ""
}

// correlationID returns nil if the head has no such field.
func correlationID(h *message.Head) message.Encoded {
	const fieldsBefore = 5
	fields, _ := message.ScanList(message.SectionValue(h.Properties))
	for range fieldsBefore {
		fields.NextEncoded()
	}
	return fields.NextEncoded()
}

func (id *ID) is(value message.Encoded) bool {
	id.scratch = jms.AppendMessageID(id.scratch[:0], value)
	return len(id.scratch) > 0 && id.isJMS(id.scratch)
}

// isJMS is like is for a JMSMessageID.
func (id *ID) isJMS(messageID []byte) bool {
	var buf [40]byte
	return slices.ContainsFunc(id.meant, func(meant string) bool { return meant == string(messageID) }) ||
		(id.artemis != "" && id.artemis == string(core.AppendShownID(buf[:0], messageID)))
}

// A replay as new work adds the first of these marks to the IDs of its copies. A client may add the second when it
// sends a message on. Either makes a string of the ID, as an inbox writes it.
var marks = [...]*regexp.Regexp{regexp.MustCompile("#replay-[0-9a-f]{12}"), regexp.MustCompile("#from-.*")}

func (id *ID) isOriginalOf(value message.Encoded) bool {
	text, _ := value.Text()
	for _, mark := range marks {
		if bytes.IndexByte(text, '#') < 0 || !mark.Match(text) {
			continue
		}
		text = mark.ReplaceAll(text, nil)
		if slices.ContainsFunc(meanings(string(text)), func(meant string) bool { return id.isJMS([]byte(meant)) }) {
			return true
		}
	}
	return false
}

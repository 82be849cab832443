package forward

import (
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/oncemq/oncemq/internal/message"
)

// A replayed copy has a head of its own, so that clients of every protocol and release see its mark and its IDs. That
// head is stored and hashed, so the results of this file must never change.
const (
	// ReplayProperty is the application property that has the name of a copy's replay.
	ReplayProperty = "oncemq_replay"
	// ReplayAnnotation is the map in a copy's overlay that identifies its original.
	ReplayAnnotation = "x-opt-oncemq-replay"
	// WorkDigits is the length of Copy.Work.
	WorkDigits = 12

	workMark = "#replay-"
	// onwardMark and inboxID are what clients add to the ID of a message that they send on.
	onwardMark = "#from-"
	inboxID    = "x-opt-oncemq-inbox-id"

	fieldMessageID  = 0
	fieldExpiryTime = 8
)

// Copy is what a replay changes in a message's head.
type Copy struct {
	// Replay is the replay's name.
	Replay string
	// Work is added to the message's IDs, unless it is empty. It has WorkDigits hexadecimal digits.
	Work string
	// ExpiryTime replaces an absolute-expiry-time, in ms since 1970. 0 removes it.
	ExpiryTime int64
}

// Head returns the copy's head in a new slice.
func (c Copy) Head(h *message.Head) []byte {
	return slices.Concat(h.Header, h.DeliveryAnnotations, c.annotations(h), c.properties(h), c.applicationProperties(h))
}

func (c Copy) annotations(h *message.Head) []byte {
	if c.Work == "" {
		return h.MessageAnnotations
	}
	all := EntriesOf(h.MessageAnnotations)
	id := idText(h.MessageID())
	if duplicateID := h.Property("_AMQ_DUPL_ID").Name(); len(duplicateID) > 0 {
		id = string(duplicateID)
	}
	for i, x := range all {
		if other, ok := strings.CutPrefix(string(x.value.Name()), id+" "); ok && string(x.key.Name()) == inboxID {
			all[i].value = string32(c.newID(id) + " " + c.newID(other))
		}
	}
	return all.Section(message.SectionMessageAnnotations)
}

func (c Copy) properties(h *message.Head) []byte {
	fields := split(message.ScanList(message.SectionValue(h.Properties)))
	if len(fields) == 0 {
		return h.Properties
	}
	fields[fieldMessageID] = c.withWork(fields[fieldMessageID])
	if len(fields) > fieldExpiryTime && h.ExpiryTime() != 0 {
		fields[fieldExpiryTime] = []byte{message.CodeNull}
		if c.ExpiryTime != 0 {
			fields[fieldExpiryTime] = binary.BigEndian.AppendUint64([]byte{message.CodeTimestamp}, uint64(c.ExpiryTime))
		}
	}
	start := []byte{message.CodeDescribed, message.CodeUlong8, message.SectionProperties}
	return appendCompound(start, message.CodeList32, fields)
}

func (c Copy) applicationProperties(h *message.Head) []byte {
	all := EntriesOf(h.ApplicationProperties)
	for i, x := range all {
		if name := string(x.key.Name()); name == "_AMQ_DUPL_ID" || name == "_HQ_DUPL_ID" {
			all[i].value = c.withWork(x.value)
		}
	}
	all.Remove(ReplayProperty)
	all = append(all, entry{string32(ReplayProperty), string32(c.Replay)})
	return all.Section(message.SectionApplicationProperties)
}

// withWork returns the copy's value of an ID. One that changes becomes a string.
func (c Copy) withWork(id message.Encoded) message.Encoded {
	if c.Work == "" || idText(id) == "" {
		return id
	}
	return string32(c.newID(idText(id)))
}

// newID puts the mark before the suffixes of clients, which they read and cut from the end.
func (c Copy) newID(id string) string {
	if id == "" {
		return ""
	}
	original, work := withoutWork(id), c.Work
	if original != id { // IDs must not grow with each replay, and different ones must stay so
		_, earlier, _ := strings.Cut(id, workMark)
		// With a sum, an inbox can tell from one message's mark how the same replays have changed another's.
		old, _ := strconv.ParseUint(earlier[:WorkDigits], 16, 64) // both are checked
		added, _ := strconv.ParseUint(work, 16, 64)
		work = fmt.Sprintf("%0*x", WorkDigits, (old+added)%(1<<(4*WorkDigits)))
	}
	own, _, _ := strings.Cut(original, onwardMark)
	return own + workMark + work + original[len(own):]
}

// withoutWork returns an ID without what a replay as new work has added to it.
func withoutWork(id string) string {
	before, after, _ := strings.Cut(id, workMark)
	if len(after) < WorkDigits || strings.Trim(after[:WorkDigits], "0123456789abcdef") != "" {
		return id
	}
	return before + after[WorkDigits:]
}

// idText returns an ID as inboxes write it, or "" if it is absent or empty.
func idText(id message.Encoded) string {
	text, isText := id.Text()
	switch {
	case id == nil, id.IsNull(), isText && len(text) == 0:
		return ""
	case id.Name() != nil:
		return string(text)
	case isText:
		return "binary:" + hex.EncodeToString(text)
	case id[0] == message.CodeUUID:
		return "uuid:" + hex.EncodeToString(id[1:])
	}
	canonical := id.AppendCanonical(nil)
	if canonical[0] == message.CodeUlong {
		return "ulong:" + strconv.FormatUint(binary.BigEndian.Uint64(canonical[1:]), 10)
	}
	return "value:" + hex.EncodeToString(canonical)
}

func string32(content string) message.Encoded {
	return append(binary.BigEndian.AppendUint32([]byte{message.CodeString32}, uint32(len(content))), content...)
}

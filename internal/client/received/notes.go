package received

import (
	"slices"
	"strings"
)

// NotesAnnotation has what inboxes need to know if a message that a program has sent on comes back.
const NotesAnnotation = "x-opt-oncemq-inbox-notes"

// CauseAnnotation names the message for which an inbox's work has added this one to an outbox. Only traces read it.
const CauseAnnotation = "x-opt-oncemq-cause"

// Cause returns the value of CauseAnnotation for a message with that InboxID, which was received from that queue.
func Cause(id, queue string) string { return Hash(id, 16) + " " + queue }

// InventedAnnotation repeats a duplicate ID that no program has chosen. Our JMS factory keeps such an ID out of the
// headers that frameworks copy to each part of a message.
const InventedAnnotation = "x-opt-oncemq-invented-id"

// Notes is the value of NotesAnnotation: words with spaces between them, the oldest first.
type Notes string

const (
	maxNotes  = 16
	rowPrefix = "row:"
)

// NotesOf returns the notes among a message's annotations.
func NotesOf(annotations map[string]any) Notes {
	notes, _ := annotations[NotesAnnotation].(string)
	return Notes(notes)
}

// RowNote returns the note that names a row of an inbox by some of its columns.
func RowNote(columns ...string) string { return rowPrefix + Hash(strings.Join(columns, " "), 16) }

// suffixPrefix starts the note of the suffix that an ID gets if it comes back to that queue, and goes on again.
func suffixPrefix(id, queue string) string { return "from:" + Hash(id+" "+queue, 16) + ":" }

// Has reports whether note is among n.
func (n Notes) Has(note string) bool { return slices.Contains(strings.Fields(string(n)), note) }

// NameARow reports whether the message was sent back after an inbox had added a row for it.
func (n Notes) NameARow() bool {
	_, found := n.cut(rowPrefix)
	return found
}

// cut returns the rest of the first note with that prefix.
func (n Notes) cut(prefix string) (rest string, found bool) {
	for note := range strings.FieldsSeq(string(n)) {
		if rest, found := strings.CutPrefix(note, prefix); found {
			return rest, true
		}
	}
	return "", false
}

// with returns n with those notes at its end.
func (n Notes) with(notes []string) Notes {
	all := strings.Fields(string(n))
	for _, note := range notes {
		all = append(slices.DeleteFunc(all, func(other string) bool { return other == note }), note)
	}
	return Notes(strings.Join(all[max(0, len(all)-maxNotes):], " "))
}

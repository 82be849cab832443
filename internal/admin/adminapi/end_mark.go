package adminapi

import (
	"errors"
	"strconv"
	"strings"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
)

// EndMark separates the messages that a queue had at some moment from those that came later. A job that keeps to it
// never meets a message again that it has sent away, and that has come back. The zero value excludes no message.
type EndMark struct {
	incarnation uint64
	// next has the first position after the mark for each priority that the queue had used.
	next []uint64
}

// EndOf returns the present end of a queue, which has that incarnation.
func EndOf(v *state.View, queue string, incarnation command.Incarnation) EndMark {
	return EndMark{uint64(incarnation), v.NextPositions(queue)}
}

// Incarnation is that of the marked queue, or 0.
func (m EndMark) Incarnation() uint64 { return m.incarnation }

// Covers reports whether the message at a position was in the queue when the mark was made.
func (m EndMark) Covers(position uint64) bool {
	return m.incarnation == 0 || state.CameBefore(position, m.next)
}

// String returns the form that [ParseEndMark] reads.
func (m EndMark) String() string {
	text := strconv.FormatUint(m.incarnation, 10)
	for _, next := range m.next {
		text += "." + strconv.FormatUint(next, 10)
	}
	return text
}

// ParseEndMark reads Slice.End. The empty text gives the zero value.
func ParseEndMark(text string) (EndMark, error) {
	if text == "" {
		return EndMark{}, nil
	}
	var numbers []uint64
	for part := range strings.SplitSeq(text, ".") {
		n, err := strconv.ParseUint(part, 10, 64)
		if err != nil {
			return EndMark{}, errors.New("end: want the end value of an earlier answer")
		}
		numbers = append(numbers, n)
	}
	return EndMark{numbers[0], numbers[1:]}, nil
}

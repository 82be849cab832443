package migrate

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/migrate"
)

// aspect is a way in which a message can fare differently.
type aspect string

const (
	refusals   aspect = "refusals"
	deliveries aspect = "deliveries"
	content    aspect = "content"
	// order compares a message with the others of the same send.
	order aspect = "order"
)

// difference is one message that fares differently in one step.
type difference struct {
	*move
	aspect aspect
	label  string
	// at is the step, which has the verb "left" for the messages that nobody has read.
	at       step
	was, now []event
	// sender is the step that sent the message or passed it on, and letter is the message as it was first sent.
	sender step
	letter letter
	// oldRefusal is the error that the sender got without the move, if any.
	oldRefusal string
}

func (d difference) String() string {
	return fmt.Sprintf("%s of %s %v (%s %s to %s in phase %d) at %s %s of %q in phase %d: was %d %v, now %d %v",
		d.aspect, d.label, d.letter, d.sender.Protocol, d.sender.Verb, d.sender.To.Name, d.sender.phase, d.at.Protocol,
		d.at.Verb, d.at.queue, d.at.phase, len(d.was), slices.Compact(slices.Clone(d.was)), len(d.now),
		slices.Compact(slices.Clone(d.now)))
}

func labels(events []event) (all []string) {
	for _, e := range events {
		all = append(all, e.Label)
	}
	return all
}

func distinct(lists ...[]string) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(lists...))))
}

func only[T any](all []T, keep func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(all), func(x T) bool { return !keep(x) })
}

// differences leaves out what a worker made of a message that had reached it differently.
func differences(was, now *run) (all []difference) {
	for i, s := range was.steps {
		all = append(all, was.compareStep(s, was.outcomes[i].events, now.outcomes[i].events)...)
	}
	for _, name := range distinct(slices.Collect(maps.Keys(was.left)), slices.Collect(maps.Keys(now.left))) {
		s := step{Verb: "left", queue: name, phase: bridgesGone}
		all = append(all, was.compareStep(s, was.left[name], now.left[name])...)
	}
	return only(all, func(d difference) bool {
		return !slices.ContainsFunc(all, func(cause difference) bool {
			return cause.at.Verb == "work" && cause.aspect == deliveries &&
				strings.HasPrefix(d.label+">", cause.label+cause.at.Mark+">")
		})
	})
}

func (r *run) compareStep(s step, was, now []event) (all []difference) {
	for _, label := range distinct(labels(was), labels(now)) {
		same := func(e event) bool { return e.Label == label }
		d := difference{move: r.move, label: label, at: s, was: only(was, same), now: only(now, same)}
		d.sender, d.letter = r.origin(label)
		d.oldRefusal = r.refusalOf(label)
		refused := slices.Concat(d.was, d.now)[0].Refusal != ""
		switch {
		case refused && len(d.was) != len(d.now):
			d.aspect = refusals
		case refused:
			continue
		case len(d.was) != len(d.now):
			d.aspect = deliveries
		case !slices.Equal(d.was, d.now):
			d.aspect = content
		case d.overtakes(labels(was), labels(now)):
			d.aspect = order
		default:
			continue
		}
		all = append(all, d)
	}
	return all
}

func (r *run) refusalOf(label string) string {
	for _, o := range r.outcomes {
		for _, e := range o.events {
			if e.Label == label && e.Refusal != "" {
				return e.Refusal
			}
		}
	}
	return ""
}

// overtakes reports whether the message now comes before another of the same send that it used to follow.
func (d difference) overtakes(was, now []string) bool {
	return slices.ContainsFunc(d.sender.Letters, func(other letter) bool {
		return slices.Contains(was[:slices.Index(was, d.label)], other.Label) &&
			slices.Index(now, other.Label) > slices.Index(now, d.label)
	})
}

func (m *move) origin(label string) (sender step, first letter) {
	root, _, _ := strings.Cut(label, ">")
	for _, s := range m.steps {
		if at := slices.IndexFunc(s.Letters, func(l letter) bool { return l.Label == root }); at >= 0 {
			sender, first = s, s.Letters[at]
		}
		if s.Mark != "" && strings.HasSuffix(label, s.Mark) {
			sender = s
		}
	}
	return sender, first
}

// reason is a kind of line in the report. covers says whether one such line predicts a difference.
type reason struct {
	phrase string
	covers func(d difference, line migrate.Note) bool
}

func (d difference) isExplainedBy(r reason) bool {
	return slices.ContainsFunc(d.report.Notes, func(n migrate.Note) bool {
		return n.Kind != migrate.Unneeded && strings.Contains(n.Item+": "+n.Text, r.phrase) && r.covers(d, n)
	})
}

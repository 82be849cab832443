package forwarding

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/message/forward"
)

// span is the range in which a time must lie. The zero value means that there must be no such time. Its limits come
// from clock readings before and after the event, so a slow machine only widens it.
type span struct{ from, to time.Time }

// rounding allows for times that are cut to milliseconds.
const rounding = 3 * time.Millisecond

func (s span) isSet() bool { return !s.from.IsZero() }

func (s span) has(t time.Time) bool {
	return !t.Before(s.from.Add(-rounding)) && !t.After(s.to.Add(rounding))
}

func (s span) widened(by time.Duration) span {
	if !s.isSet() {
		return s
	}
	return span{s.from.Add(-by), s.to.Add(by)}
}

func (s span) String() string {
	return s.from.Format(time.StampMilli) + " to " + s.to.Format(time.StampMilli)
}

type death struct{ reason, queue string }

// model predicts a message from the words of the forwarding table. It shares no other code with the steps.
type model struct {
	expires, due span
	failures     uint32
	note         string
	recorded     string // the reason in its last record that was exported
	replay       string // the name of the latest
	// deaths is the whole history. The last recent of them came after the latest bridge or import.
	deaths                     []death
	recent                     int
	originAddress, originQueue string
	hasExpired                 bool
	path, via                  []place
}

// apply takes the message out of a place. reason is that of its death, if any, and took is how long the step has taken.
func (m *model) apply(step forward.Step, from place, reason string, took time.Duration) {
	type cell struct {
		forward.Field
		forward.Rule
	}
	isFirst := m.recent == 0
	for field := range forward.Fields {
		rule := step.Rule(field)
		if rule == forward.Kept || rule == forward.SetOnce && !isFirst {
			continue
		}
		switch (cell{field, rule}) {
		case cell{forward.Attempts, forward.Cleared}:
			m.failures = 0
		case cell{forward.Expiry, forward.Cleared}:
			m.expires = span{}
		case cell{forward.Expiry, forward.Remaining}, cell{forward.Expiry, forward.Absolute}:
			m.expires = m.expires.widened(took)
		case cell{forward.Expiry, forward.Renewed}:
			if m.expires.isSet() { // the time of each arrival is known only to the second
				m.expires.to = time.Now().Add(lifetime + maxActions*time.Second)
			}
		case cell{forward.Delay, forward.Cleared}:
			m.due = span{}
		case cell{forward.Delay, forward.Absolute}:
		case cell{forward.Deaths, forward.Extended}:
			m.deaths = append(m.deaths, death{reason, from.queue})
			m.recent++
		case cell{forward.OriginAddress, forward.Set}, cell{forward.OriginAddress, forward.SetOnce}:
			m.originAddress = from.queue
		case cell{forward.OriginQueue, forward.SetOnce}:
			m.originQueue = from.queue
		case cell{forward.ExpiredAt, forward.Set}:
			m.hasExpired = true
		case cell{forward.Path, forward.Extended}:
			m.path = append(m.path, from)
		case cell{forward.Path, forward.TopicsOnly}:
			m.path = nil
		case cell{forward.Via, forward.Extended}:
			m.via = append(m.via, from)
		case cell{forward.DuplicateID, forward.Checked}: // no other message has its ID
		default:
			panic(fmt.Sprintf("the model does not know the rule %q for %q", rule, field))
		}
	}
	if reason == "" {
		m.recent = 0
	}
}

func (m *model) lastDeaths(n int) []death {
	return m.deaths[max(0, len(m.deaths)-min(n, forward.MaxDeaths)):]
}

// retryQueue returns where "dlq retry" sends the message, or "" if it has no history.
func (m *model) retryQueue() (queue string) {
	deaths := m.lastDeaths(m.recent)
	if m.recent == 0 {
		deaths = m.lastDeaths(forward.MaxDeaths)
	}
	for _, d := range slices.Backward(deaths) {
		if d.reason != "moved" {
			return d.queue
		}
		if queue == "" {
			queue = d.queue
		}
	}
	return queue
}

// closesLoop reports whether the message has left a queue in its current run of expiries and evictions.
func (m *model) closesLoop(queue string) bool {
	for _, d := range slices.Backward(m.lastDeaths(m.recent)) {
		if d.reason != "expired" && d.reason != "queue-full" {
			break
		}
		if d.queue == queue {
			return true
		}
	}
	return false
}

// records returns what recordsOf must find.
func (m *model) records() map[string]any {
	return map[string]any{
		forward.DeathAnnotation: fmt.Sprint(m.lastDeaths(forward.MaxDeaths)),
		forward.OriginalAddress: m.originAddress,
		forward.OriginalQueue:   m.originQueue,
		forward.OriginalID:      m.originQueue != "",
		forward.ActualExpiry:    m.hasExpired,
		forward.PathAnnotation:  len(m.path),
		noteAnnotation:          m.note,
	}
}

// recordsOf returns the predictable part of each annotation that the steps write.
func recordsOf(m *oncemq.Message) map[string]any {
	text := func(name string) string {
		s, _ := m.Annotations[name].(string)
		return s
	}
	var deaths []death
	list, _ := m.Annotations[forward.DeathAnnotation].([]any)
	for _, item := range list {
		fields := map[string]string{}
		for key, value := range reflect.ValueOf(item).Seq2() { // the type of its keys depends on the client
			fields[fmt.Sprint(key)] = fmt.Sprint(value)
		}
		deaths = append(deaths, death{fields["reason"], fields["queue"]})
	}
	return map[string]any{
		forward.DeathAnnotation: fmt.Sprint(deaths),
		forward.OriginalAddress: text(forward.OriginalAddress),
		forward.OriginalQueue:   text(forward.OriginalQueue),
		forward.OriginalID:      m.Annotations[forward.OriginalID] != nil,
		forward.ActualExpiry:    m.Annotations[forward.ActualExpiry] != nil,
		forward.PathAnnotation:  len(strings.Fields(strings.ReplaceAll(text(forward.PathAnnotation), ",", " "))),
		noteAnnotation:          text(noteAnnotation),
	}
}

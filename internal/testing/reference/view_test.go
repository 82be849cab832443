package reference

import (
	"fmt"
	"slices"
	"strings"
)

// view is all that clients and operators can see after an operation, as sorted lines of text. The model and the
// broker each produce one, and they must be equal.
type view []string

func (v *view) add(format string, args ...any) { *v = append(*v, fmt.Sprintf(format, args...)) }

func (v view) sorted() view {
	slices.Sort(v)
	return v
}

// Both sides format their lines with these methods.

func (v *view) addCounts(address string, depth, inFlight, delayed, bytes, consumers int) {
	v.add("%s: depth %d, in flight %d, delayed %d, bytes %d, consumers %d",
		address, depth, inFlight, delayed, bytes, consumers)
}

func (v *view) addSubscription(name string, depth, inFlight int) {
	v.add("%s: depth %d, in flight %d", name, depth, inFlight)
}

func (v *view) addMessages(name, seenBy string, messages []string) {
	if len(messages) > 0 {
		v.add("%s, %s: %s", name, seenBy, strings.Join(messages, " "))
	}
}

func (v *view) addCounters(expired, displaced, dead int) {
	v.add("expired %d, displaced %d, dead-lettered %d", expired, displaced, dead)
}

// showMessage formats a message. For example, m7/2(q.a q.b rejected)* is message 7 with the delivery count 2,
// which has left q.a and then q.b, where it was rejected, and is held. A message that is delayed or in back-off
// ends with ~.
func showMessage(id, count int, left []string, reason string, held, away bool) string {
	s := fmt.Sprintf("m%d/%d", id, count)
	if reason != "" {
		s += "("
		for _, name := range left[max(0, len(left)-4):] {
			address, _, _ := strings.Cut(name, "::")
			s += address + " "
		}
		s += reason + ")"
	}
	if held {
		s += "*"
	}
	if away {
		s += "~"
	}
	return s
}

func (m *model) view() (v view) {
	for name := range m.addresses {
		inFlight, delayed, consumers := 0, 0, 0
		for _, q := range m.queuesOf(name) {
			var stored, shown []string
			held := 0
			for _, e := range q.entries {
				stored = append(stored, showMessage(e.id, e.count, e.left, e.reason, e.held(), e.away()))
				if e.held() {
					held++
				}
				if !e.away() {
					shown = append(shown, stored[len(stored)-1])
				}
			}
			v.addMessages(q.name, "browser", shown)
			if q.subscription() {
				v.addSubscription(q.name, len(stored), held)
			} else {
				v.addMessages(q.name, "operator", stored)
			}
			inFlight, delayed = inFlight+held, delayed+len(stored)-len(shown)
			for slot, c := range m.consumers {
				if c.queue == q.name {
					consumers++
					m.addUnsettled(&v, q, slot)
				}
			}
		}
		depth, bytes := m.load(name)
		v.addCounts(name, depth, inFlight, delayed, bytes, consumers)
	}
	for slot, messages := range m.delivered {
		v.addMessages(fmt.Sprint("c", slot), "received", messages)
	}
	m.addRecords(&v)
	v.addCounters(m.expired, m.displaced, m.dead)
	return v.sorted()
}

// addUnsettled adds the queue positions of the deliveries that a consumer can settle, oldest first. That tells
// copies of one message apart.
func (m *model) addUnsettled(v *view, q *queue, slot int) {
	var indexes []string
	_, held := m.heldBy(&m.consumers[slot])
	listed := q.where(func(e *entry) bool { return !q.subscription() || !e.away() }) // a subscription has only a browser
	for _, e := range held {
		if e.tx == 0 {
			indexes = append(indexes, fmt.Sprint(slices.Index(listed, e)))
		}
	}
	v.addMessages(q.name, fmt.Sprint("held by c", slot), indexes)
}

// holdFault returns "" if the senders of an address are throttled exactly when they should be. Between four
// fifths of a limit and the limit, either is allowed.
func (m *model) holdFault(address string, holding bool) string {
	messages, bytes := m.reserved(address)
	reached := func(fifths int) bool {
		return slices.ContainsFunc(m.holders(address), func(to string) bool { return m.holdsAt(to, fifths) })
	}
	if holding && !reached(4) || !holding && reached(5) {
		return fmt.Sprintf("%s has %d messages and %d bytes; senders are held: %v", address, messages, bytes, holding)
	}
	if holding {
		m.note("senders are held")
	}
	return ""
}

// holdsAt reports whether an address has when-full=hold, and is filled to that many fifths of a limit.
func (m *model) holdsAt(address string, fifths int) bool {
	messages, bytes := m.reserved(address)
	mostMessages, mostBytes := m.number(address, "max-messages"), m.number(address, "max-bytes")
	return m.whenFull(address) == "hold" && address != wildcard &&
		(mostMessages != 0 && 5*messages >= fifths*mostMessages || mostBytes != 0 && 5*bytes >= fifths*mostBytes)
}

// maxSearch limits the model states that one search visits.
const maxSearch = 1000

// undecided is noted if so much has happened at once that the search ended before it had tried every order, and in the
// case of retriesTakeTurns.
const undecided = "too many orders to try, or retries that take turns"

// settle takes steps until the model is at rest, in an order that makes it look like want. If it finds none, it
// returns false and the result of always taking the first step.
func (m *model) settle(want view) (*model, bool) {
	first := m.clone()
	for taken, steps := 0, first.steps(); len(steps) > 0 && !steps[0].optional; taken, steps = taken+1, first.steps() {
		first.take(steps[0])
		if taken == 10_000 {
			panic("the model does not come to rest")
		}
	}
	if slices.Equal(first.view(), want) {
		return first, true
	}
	visited := map[string]bool{}
	if found := m.search(want, visited); found != nil {
		found.note("the broker chose another order")
		return found, true
	}
	if len(visited) >= maxSearch {
		first.note(undecided)
	}
	return first, false
}

func (m *model) search(want view, visited map[string]bool) *model {
	if len(visited) >= maxSearch {
		return nil
	}
	v := m.view()
	key := strings.Join(v, "\n")
	for _, q := range m.queues {
		key += fmt.Sprint(q.groups)
		for _, e := range q.entries {
			key += fmt.Sprint(e.left, e.outdated)
		}
	}
	if visited[key] {
		return nil
	}
	visited[key] = true
	steps := m.steps()
	if (len(steps) == 0 || steps[0].optional) && slices.Equal(v, want) {
		return m
	}
	for _, s := range steps {
		next := m.clone()
		next.take(s)
		if found := next.search(want, visited); found != nil {
			return found
		}
	}
	return nil
}

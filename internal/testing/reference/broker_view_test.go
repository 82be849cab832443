package reference

import (
	"fmt"
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	msgcodec "github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/message/forward"
	"github.com/oncemq/oncemq/internal/testing/statetest"
)

// view reads the broker as the admin API and browsers do. Every message that it lists is read from the stored keys.
func (b *broker) view() (v view) {
	for _, q := range b.Machine.Queues() {
		v.addCounts(q.Name, int(q.Depth), int(q.InFlight), int(q.Delayed), int(q.Bytes), q.Links)
		if !q.Topic {
			list, _, _, _, _ := b.Machine.Browse(nil, q.Name, 0, 0, command.MaxBrowsed, nil)
			b.addUnsettled(&v, q.Name, q.Incarnation, list)
			visible := b.browse(itself(q.Name)).Messages
			v.addMessages(q.Name, "operator", b.show(q.Incarnation, list, visible))
			v.addMessages(q.Name, "browser", b.show(q.Incarnation, visible, visible))
		}
	}
	for _, s := range b.Machine.Subscriptions(b.Now) {
		name := strings.Replace(s.Name, "/", "::", 1)
		v.addSubscription(name, int(s.Depth), int(s.InFlight))
		reads := command.Subscription{Existing: true, Name: s.Name}
		slice := b.browse(command.Browse{Queue: s.Topic, Reads: reads})
		v.addMessages(name, "browser", b.show(slice.Incarnation, slice.Messages, slice.Messages))
		b.addUnsettled(&v, name, slice.Incarnation, slice.Messages)
	}
	for slot, messages := range b.delivered {
		v.addMessages(fmt.Sprint("c", slot), "received", messages)
	}
	b.addRecords(&v)
	counters := b.Machine.Counters()
	v.addCounters(int(counters.ExpiredMessages), int(counters.Displaced), int(counters.DeadLettered))
	return v.sorted()
}

// addUnsettled is model.addUnsettled for all consumers of a queue or subscription with these messages.
func (b *broker) addUnsettled(v *view, name string, inc command.Incarnation, list []command.Browsed) {
	for slot, l := range b.consumers {
		if l == nil || l.queue != inc || l.source != name {
			continue
		}
		var indexes []string
		for _, ref := range l.held {
			at := slices.IndexFunc(list, func(x command.Browsed) bool { return x.Position == ref.Message })
			indexes = append(indexes, fmt.Sprint(at))
		}
		v.addMessages(name, fmt.Sprint("held by c", slot), indexes)
	}
}

// browse returns what an AMQP browser sees.
func (b *broker) browse(q command.Browse) command.BrowseSlice {
	q.Conn, q.Limit = b.conn, command.MaxBrowsed
	browser, err := state.NewBrowser(q)
	if err != nil {
		panic(err)
	}
	slice, _ := b.Machine.Slice(browser)
	return slice
}

// show formats a list of messages. Those that are not among the visible ones are delayed or in back-off.
func (b *broker) show(inc command.Incarnation, list, visible []command.Browsed) (shown []string) {
	for _, x := range list {
		away := !slices.ContainsFunc(visible, func(y command.Browsed) bool { return y.Position == x.Position })
		left, reason := past(x.Overlay)
		shown = append(shown, showMessage(b.idOf(inc, x.Position), int(x.Count), left, reason, x.Held, away))
	}
	return shown
}

func (b *broker) idOf(inc command.Incarnation, position uint64) int {
	stored, err := b.Message(nil, inc, position)
	if err != nil {
		panic(fmt.Sprintf("the body of a message is not stored: %v", err))
	}
	return int(stored[len(stored)-2])<<8 | int(stored[len(stored)-1])
}

// past returns the queues that a message has left, and why it left the last one, according to its annotations.
func past(overlay []byte) (left []string, reason string) {
	if len(overlay) == 0 {
		return nil, ""
	}
	value, _, err := msgcodec.DecodeValue(overlay, msgcodec.Limits{})
	if err != nil {
		panic(err)
	}
	found, _ := value.(msgcodec.Map).Lookup(forward.DeathAnnotation)
	deaths, _ := found.(msgcodec.List)
	for _, death := range deaths {
		queue, _ := death.(msgcodec.Map).Lookup("queue")
		why, _ := death.(msgcodec.Map).Lookup("reason")
		left, reason = append(left, fmt.Sprint(queue)), fmt.Sprint(why)
	}
	return left, reason
}

// finish lets all timers run out, and then deletes everything. It returns a description of the fault if the
// broker never becomes idle or leaks a body, and otherwise "".
func (b *broker) finish() string {
	const mostTimers = 2000
	for timers := 0; ; timers++ {
		due := b.Machine.Next()
		if due.Uptime != state.Never {
			due.Wall = min(due.Wall, statetest.Start+due.Uptime)
		}
		if due.Wall == state.Never {
			break
		}
		if timers == mostTimers {
			return "messages keep moving although no client does anything"
		}
		b.Now = max(b.Now, due.Wall)
		b.rest()
	}
	if n := b.leftovers(); n != 0 {
		return fmt.Sprintf("%d bodies are still stored after all addresses were deleted", n)
	}
	return ""
}

// leftovers deletes every address, and returns how many message bodies are still stored after that.
func (b *broker) leftovers() int {
	for tx := range txSlots {
		b.decide(&op{kind: opCommitPrepared, tx: tx})
	}
	for _, r := range b.Machine.Routes() {
		b.do(&command.RouteDelete{Name: r.Name})
	}
	for _, q := range b.Machine.Queues() {
		b.do(&command.QueueDelete{Name: q.Name})
	}
	b.rest()
	if len(b.Machine.Queues()) > 0 { // one was created meanwhile
		return b.leftovers()
	}
	b.Now += 2 * historyTime
	b.rest()
	return b.Bodies()
}

// itself browses a queue by its qualified name, which no queue-of leads elsewhere.
func itself(queue string) command.Browse {
	return command.Browse{Queue: queue, Reads: command.Subscription{Existing: true, Name: queue}}
}

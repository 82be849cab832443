package reference

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/message/forward"
)

// This file models the policy setting history. The order of messages that leave together is not specified, so records
// are compared without their order.

// historyTime outlasts every run, in ms.
const historyTime = 3_600_000

// withHistory turns history on at the start of a run, and lets its policies turn it on and off.
func withHistory(seed uint64, ops []*op) []*op {
	random := rand.New(rand.NewPCG(seed, 7))
	for _, o := range ops {
		if o.kind == opPolicy && len(o.settings) > 0 {
			o.settings["history"] = min(random.IntN(8), 1) * historyTime
		}
	}
	return append([]*op{{kind: opPolicy, name: "#", settings: settings{"history": historyTime}}}, ops...)
}

func showRecord(id int, from, reason, to string, attempts int) string {
	return fmt.Sprintf("m%d/%d(%s %s>%s)", id, attempts, from, reason, to)
}

// leave takes a message out of a queue or subscription. Every way out ends here.
func (m *model) leave(q *queue, e *entry, reason, to string) {
	q.remove(e)
	if m.number(q.address, "history") != 0 {
		m.records[q.address] = append(slices.Clip(m.records[q.address]), showRecord(e.id, q.name, reason, to, e.attempts))
		m.note("record: " + reason)
		if reason == "consumed" && e.replay == 0 {
			m.originals[q.address] = append(slices.Clip(m.originals[q.address]), original{*e, q.born})
		}
	}
}

func (m *model) consume(q *queue, e *entry) { m.leave(q, e, "consumed", "") }

// wouldForgetRecords reports whether history is off for an address that has records.
func (m *model) wouldForgetRecords() bool {
	for address := range m.records {
		if m.number(address, "history") == 0 {
			return true
		}
	}
	return false
}

// forgetRecords drops the records of the addresses whose history is off.
func (m *model) forgetRecords() {
	maps.DeleteFunc(m.records, func(address string, _ []string) bool { return m.number(address, "history") == 0 })
	maps.DeleteFunc(m.originals, func(address string, _ []original) bool { return m.records[address] == nil })
}

func (m *model) addRecords(v *view) {
	for address, records := range m.records {
		v.addMessages(address, "history", slices.Sorted(slices.Values(records)))
	}
}

func (b *broker) addRecords(v *view) {
	for _, h := range b.Machine.Histories("", 100) {
		var list []command.Browsed
		for after, more := uint64(0), true; more; {
			list, _, after, more, _ = b.Machine.Browse(list, command.HistoryName(h.Name), 0, after, command.MaxBrowsed, nil)
		}
		var records []string
		for _, x := range list {
			r, _ := forward.RecordOf(x.Overlay)
			from := h.Name
			if r.SubscriptionID != 0 {
				from = strings.Replace(r.Subscription, "/", "::", 1)
			}
			id := b.idOf(h.Incarnation, x.Position)
			records = append(records, showRecord(id, from, r.Reason.String(), r.To, int(r.Attempts)))
		}
		slices.Sort(records)
		v.addMessages(h.Name, "history", records)
	}
}

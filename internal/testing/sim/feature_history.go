package sim

import (
	"bytes"
	"math"
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
	msgcodec "github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/message/forward"
)

// This file turns the policy setting history on for all addresses, and compares the records of the basic workload's
// messages with what its clients were told (K17).

// recordedQueues are the queues of the basic workload.
var recordedQueues = []string{"a", "b", "c"}

// startHistory sets the policy, if the run has it. Runs with a small disk rely on consumers to free its space.
func (w *simulation) startHistory() {
	if !w.cfg.History || w.knobs.firstLevel != 0 || w.knobs.smallDisk {
		return
	}
	longest := command.PolicyValue{Setting: command.History, Number: command.History.Info().Max}
	w.workload.order(&command.PolicyPut{Pattern: "#.#", Values: []command.PolicyValue{longest}}, func() {
		w.recordedSince = w.nextMoment()
		w.workload.startReplay()
	})
}

// readRecords returns the records that a node has, by the IDs in their bodies.
func (w *simulation) readRecords(n *node) map[string][]forward.Record {
	records, machine := map[string][]forward.Record{}, n.step.Machine()
	for _, h := range machine.Histories("", math.MaxInt) {
		var list []command.Browsed
		for after, more := uint64(0), true; more; {
			list, _, after, more, _ = machine.Browse(list, command.HistoryName(h.Name), 0, after, command.MaxBrowsed, nil)
		}
		for _, x := range list {
			stored, err := n.step.Message(nil, h.Incarnation, x.Position)
			if err != nil {
				w.fail("K17", "n%d cannot read record %d of %s: %v", n.id, x.Position, h.Name, err)
			}
			sections, _ := msgcodec.ParseSections(stored, msgcodec.Limits{}) // hostile clients send anything
			id, _, _ := bytes.Cut(bodyOf(sections.Body), []byte(" "))
			r, _ := forward.RecordOf(x.Overlay)
			records[string(id)] = append(records[string(id)], r)
		}
	}
	return records
}

// checkRecords runs after the drain, when every stored message has left.
func (w *simulation) checkRecords() {
	machine := w.cluster.machine()
	if w.recordedSince == 0 || machine == nil || len(w.violations) > 0 {
		return
	}
	at := slices.IndexFunc(w.cluster.nodes, func(n *node) bool { return n.up && n.step.Machine() == machine })
	records := w.readRecords(w.cluster.nodes[at])
	w.cluster.checkReplay(w.cluster.nodes[at])
	totals := machine.HistoryTotals()
	complete := totals.ShedForDisk+totals.ShedForMemory == 0
	if !complete {
		w.count("history: shed")
	}
	for _, m := range w.checker.history.list {
		if slices.Contains(recordedQueues, m.queue) {
			w.checkRecordsOf(m, records, complete && m.call > w.recordedSince)
		}
	}
}

// checkRecordsOf checks the records of one message. complete is false if some may rightly be missing.
func (w *simulation) checkRecordsOf(m *message, records map[string][]forward.Record, complete bool) {
	all := records[m.id]
	consumed := slices.DeleteFunc(slices.Clone(all), func(r forward.Record) bool { return r.Reason != forward.Consumed })
	if len(consumed) > 1 || m.sent == undone && len(all) > 0 || complete && m.sent == done && len(all) == 0 {
		w.fail("K17", "%s has the records %+v", m.about(), all)
	}
	for _, h := range m.settles {
		switch {
		case h.result != done || h.rejected || !complete:
		case len(consumed) == 0 || consumed[0].Attempts == 0 || consumed[0].User == "":
			w.fail("K17", "%s was consumed, and has the records %+v", m.about(), all)
		case h.tx != nil:
			w.checkChain(h.tx, consumed[0].Commit, records)
		}
	}
}

// checkChain checks that the messages that a transaction has sent name its commit.
func (w *simulation) checkChain(t *txn, commit uint64, records map[string][]forward.Record) {
	for _, sent := range t.sends {
		for _, r := range records[sent.id] {
			w.count("history: chain")
			if commit == 0 || r.SentBy != commit {
				w.fail("K17", "%s consumed in commit %x, but %s was sent by %x", t.name, commit, sent.about(), r.SentBy)
			}
		}
	}
}

// checkPromotedRecords checks that each node of a promoted site can read all of its records.
func (w *simulation) checkPromotedRecords(site []*node) {
	for _, n := range site {
		if w.recordedSince != 0 && n.up && len(w.readRecords(n)) > 0 {
			w.count("history: read after a promotion")
		}
	}
}

package sim

import (
	"fmt"
	"sort"
)

// check runs after the drain, and compares what the clients were told with what was left in the queues. Message
// IDs are unique, so it takes linear time.
func (w *simulation) check() {
	for _, m := range w.checker.history.list {
		if !isTopic(m.queue) {
			w.checker.checkMessage(m)
		}
	}
	w.checker.checkSubscriptions()
	w.checker.checkOrdered()
	for _, t := range w.checker.history.txs {
		w.checker.checkTx(t)
	}
	for _, q := range sortedKeys(w.checker.churned) {
		w.checker.checkConserved(q)
	}
	w.cluster.checkDigests()
	w.cluster.checkDataLoss()
	w.cluster.checkWallClock()
	w.cluster.clocks.finish()
}

// checkMessage checks that a stored message was either consumed once or is still queued, and that a message
// whose send failed never appears (K1, K2, K3).
func (w *checker) checkMessage(m *message) {
	taken, maybe := 0, 0
	for _, h := range m.settles {
		switch h.result {
		case done:
			if !h.rejected {
				taken++
			}
		case pending:
			maybe++
		case undone:
		}
	}
	w.checkRemoved(m)
	w.checkUsedID(m)
	if final := w.rulesOf(m.queue).final; final != nil {
		final(m)
	}
	there := taken + m.drained
	switch {
	case there > 1:
		w.fail("K3", "%s: consumed %d times, left %d times", m.about(), taken, m.drained)
	case m.sent == done && there+maybe == 0 && !w.removed(m):
		w.fail("K1", "%s: its send is done, and it is nowhere", m.about())
	case m.sent == undone && there > 0:
		w.fail("K2", "%s: its send did not happen, and it is there", m.about())
	}
}

func (m *message) about() string {
	s := fmt.Sprintf("%s to %s (send %v, seen %d, left %d", m.id, m.queue, m.sent, m.seen, m.drained)
	if m.producer != "" {
		s += fmt.Sprintf(", %s's number %d", m.producer, m.n)
	}
	if m.tx != nil {
		s += ", in " + m.tx.name
	}
	for _, h := range m.settles {
		s += ", taken " + h.result.String()
		if h.tx != nil {
			s += " in " + h.tx.name
		}
	}
	return s + ")"
}

// checkTx checks that a transaction whose outcome stayed unknown took effect either completely or not at all
// (K5).
func (w *checker) checkTx(t *txn) {
	if t.decided != pending || !t.asked {
		return
	}
	w.count("outcome unknown at the end")
	yes, no := "", ""
	for _, m := range t.sends {
		switch {
		case m.seen > 0 || m.drained > 0:
			yes = m.about()
		case !w.removed(m):
			no = m.about()
		}
	}
	for _, h := range t.settles {
		other, open := false, 0
		for _, x := range h.m.settles {
			switch {
			case x == h:
			case x.result == done:
				other = true
			case x.result == pending:
				open++
			}
		}
		switch {
		case h.m.drained > 0 || other:
			no = h.m.about()
		case open == 0 && !w.removed(h.m):
			yes = h.m.about() // no other client can have consumed it
		}
	}
	if yes != "" && no != "" {
		w.fail("K5", "%s happened in part: not %s, but %s", t.name, no, yes)
	}
}

// applied runs the checks that follow a node's apply step. All nodes must have the same digest at each index
// (K8).
func (w *cluster) applied(n *node) {
	st := n.step.Status()
	w.checker.watchTime(n)
	w.clocks.check(n.step.Machine(), st.Applied)
	w.noteCommitted(n, st.Applied)
	w.noteRemoved(n)
	w.checker.checkInvariants(n)
	w.checker.cron.afterApply(n)
	if w.stepped != nil {
		w.stepped(n)
	}
	digest := n.step.Machine().Digest()
	if old, ok := w.digests[st.Applied]; ok && old != digest {
		w.fail("K8", "n%d has digest %x after entry %d, another node %x", n.id, digest, st.Applied, old)
	}
	w.digests[st.Applied] = digest
}

// checkDigests compares the digests of the idle nodes at the end of the run.
func (w *cluster) checkDigests() {
	type at struct {
		index, digest uint64
	}
	var last []at
	for _, n := range w.nodes {
		if n.up && n.step != nil {
			last = append(last, at{n.step.Status().Applied, n.step.Machine().Digest()})
		}
	}
	if len(last) == 0 {
		return
	}
	same := 0
	for _, a := range last[1:] {
		if a == last[0] {
			same++
		} else if a.index == last[0].index {
			w.fail("K8", "at rest the digests after entry %d are %x and %x", a.index, a.digest, last[0].digest)
		}
	}
	if same > 0 {
		w.count("digests compared at rest")
	}
}

// fail records a violation of the named checker.
func (w *kernel) fail(checker, format string, args ...any) {
	text := checker + ": " + fmt.Sprintf(format, args...)
	w.logf("VIOLATION %s", text)
	if len(w.violations) < 20 {
		w.violations = append(w.violations, text)
	}
}

// count increments a coverage counter (K15).
func (w *kernel) count(what string) { w.coverage[what]++ }

func sortedKeys[V any](m map[string]V) []string {
	keys := make([]string, 0, len(m))
	for k := range m {
		keys = append(keys, k)
	}
	sort.Strings(keys)
	return keys
}

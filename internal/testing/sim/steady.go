package sim

import (
	"bytes"
	"fmt"
	"slices"
	"time"
)

const (
	steadyQueue = "steady"
	// steadyEvery is how often each steady sender sends. The log of a healthy cluster is thus never idle for a second.
	steadyEvery = 600 * time.Millisecond
)

// steadyTraffic keeps the log busy with a sender at each node, so that no hang is cured by idleness. A sender waits for
// each answer, so that no later command of its node cures one either. The traffic ends when all other clients are done,
// and each node of the healthy majority has answered a send since the faults ended.
type steadyTraffic struct {
	w       *workload
	senders []*pinnedSender // by node
	extra   []*pinnedSender // send only when a drill tells them to
	turn    int
	stopped bool
}

// pinnedSender is a producer that knows only one node.
type pinnedSender struct {
	producer
	nodeID int
	late   int // the number of its first send after the faults, or 0
}

// startSteadyTraffic starts the senders of the nodes with IDs up to nodes.
func (w *workload) startSteadyTraffic(nodes int) *steadyTraffic {
	t := &steadyTraffic{w: w}
	for id := 1; id <= nodes; id++ {
		t.senders = append(t.senders, w.newPinnedSender(fmt.Sprintf("steady%d", id), id))
	}
	w.private = append(w.private, steadyQueue)
	w.jobs = append(w.jobs, t)
	t.next()
	return t
}

func (w *workload) newPinnedSender(name string, nodeID int) *pinnedSender {
	s := &pinnedSender{producer: producer{queue: steadyQueue}, nodeID: nodeID}
	a, k := w.newGoMachineAt(name, []string{address(nodeID)})
	s.goClient = w.openSession(a, k, false, func() { s.snd = s.s.NewSender(steadyQueue, "") })
	return s
}

// addSender starts a further sender at a node.
func (t *steadyTraffic) addSender(n *node) *pinnedSender {
	s := t.w.newPinnedSender(fmt.Sprintf("burst%d", len(t.extra)), n.id)
	t.extra = append(t.extra, s)
	return s
}

// next gives one sender its turn, and schedules the next turn.
func (t *steadyTraffic) next() {
	w := t.w
	if t.stopped = w.windingDown && t.othersAreDone() && t.unserved() == nil; t.stopped {
		return
	}
	t.turn++
	if s := t.senders[t.turn%len(t.senders)]; s.open == 0 {
		padding := 0
		if w.cfg.Stress == LargeBodies && !w.healed && w.chance(15) {
			padding = 20<<10 + w.rng.IntN(400<<10)
		}
		s.sendPadded(padding)
	}
	w.after(steadyEvery/time.Duration(len(t.senders)), t.next)
}

func (t *steadyTraffic) othersAreDone() bool {
	return !slices.ContainsFunc(t.w.jobs, func(j job) bool { return j != job(t) && !j.over() })
}

// unserved returns a sender whose node must still answer it, or nil.
func (t *steadyTraffic) unserved() *pinnedSender {
	c := t.w.cluster
	for _, s := range t.senders {
		n := c.nodeAt(s.nodeID)
		answered := s.late != 0 && s.n-s.open >= s.late
		if !answered && !s.ended() && n != nil && c.inHealthyMajority(n) && !c.leaves(n) {
			return s
		}
	}
	return nil
}

func (t *steadyTraffic) over() bool { return t.stopped }

func (t *steadyTraffic) about() string {
	if s := t.unserved(); s != nil {
		return s.about()
	}
	return "the steady traffic waits for other clients"
}

func (t *steadyTraffic) leave() {
	for _, s := range slices.Concat(t.senders, t.extra) {
		s.leave()
	}
}

// sendPadded sends a message with that many bytes of padding, if the sender has a session and is running.
func (s *pinnedSender) sendPadded(padding int) {
	if s.snd == nil || s.ended() || s.a.paused {
		return
	}
	s.padding = padding
	s.send()
	if s.late == 0 && s.w.windingDown {
		s.late = s.n
	}
	s.a.pump()
}

// body returns the message's ID, and after a space its padding, if it has any. The padding repeats the ID, so that
// pieces of different messages cannot be mixed up unnoticed.
func (m *message) body() []byte {
	if m.padding == 0 {
		return []byte(m.id)
	}
	word := m.id + " "
	return bytes.Repeat([]byte(word), 1+m.padding/len(word))
}

// checkPadding checks that a large message has arrived intact (K2).
func (w *checker) checkPadding(who string, m *message, body []byte) {
	if m.padding > 0 {
		w.count("large body delivered")
	}
	if (m.padding > 0 || len(body) > len(m.id)) && !bytes.Equal(body, m.body()) {
		w.fail("K2", "%s got %s with another body, of %d bytes", who, m.id, len(body))
	}
}

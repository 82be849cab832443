package sim

import (
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
)

// queueRules is what the checkers must know about a queue with a policy. Every field may be nil.
type queueRules struct {
	// invariant returns what is wrong with the queue in a node's state after an apply step, or "".
	invariant func(q state.QueueInfo) string
	// mayDrop reports whether the policy allows a stored message to disappear without being consumed.
	mayDrop func(m *message) bool
	// delivered checks a message that a client has just received.
	delivered func(who string, m *message)
	// final checks a message after the queues have been drained.
	final func(m *message)
}

// ruledQueue is a queue together with its rules.
type ruledQueue struct {
	name string
	queueRules
}

// startFeatures starts the workloads of some of the queue features, each on addresses of its own. It starts at
// most maxClients clients.
func (w *workload) startFeatures(maxClients int) {
	for _, feature := range []struct {
		clients int
		start   func()
	}{
		{2, w.startLimited},
		{2, w.startLastValue},
		{2, w.startBackOff},
		{2, w.startPaused},
		{3, w.startRoutes},
		{4, w.startWildcards},
		{2, w.startRequests},
		{2, w.startGrants},
	} {
		if chosen := w.chance(40); chosen && maxClients >= feature.clients {
			maxClients -= feature.clients
			feature.start()
		}
	}
}

// order has an operator send a command until it is answered, and then calls next. A refusal is a violation.
func (w *workload) order(c command.Command, next func()) {
	w.ops++
	(&operator{w: w.cluster}).ask(func() command.Command { return c }, func(e command.Effect) {
		if e.Refusal != nil {
			w.fail("K6", "an operator's %T is refused: %s", c, e.Refusal.Description)
			return
		}
		next()
	})
}

// withPolicy sets a policy for a queue. Once that is confirmed, the checkers follow rules and start is called, unless
// the workload has ended by then.
func (w *workload) withPolicy(queue string, rules queueRules, start func(), values ...command.PolicyValue) {
	w.order(&command.PolicyPut{Pattern: queue, Values: values}, func() {
		if !w.windingDown {
			w.watchQueue(queue, rules)
			start()
		}
	})
}

// watchQueue has the checkers follow rules for a queue, and drains it at the end.
func (w *workload) watchQueue(queue string, rules queueRules) {
	w.private = append(w.private, queue)
	w.checker.ruled = append(w.checker.ruled, ruledQueue{queue, rules})
}

// rulesOf returns the rules of a queue, which are empty for most.
func (w *checker) rulesOf(queue string) queueRules {
	for _, q := range w.ruled {
		if q.name == queue {
			return q.queueRules
		}
	}
	return queueRules{}
}

// checkInvariants checks the queues with rules in a node's state.
func (w *checker) checkInvariants(n *node) {
	for _, r := range w.ruled {
		if r.invariant == nil {
			continue
		}
		if q, ok := n.step.Machine().Queue(r.name); ok {
			if wrong := r.invariant(q); wrong != "" {
				w.fail("K2", "n%d: queue %s has %d messages, %d in flight: %s", n.id, q.Name, q.Depth, q.InFlight, wrong)
			}
		}
	}
}

// startPair starts a producer that is faster than its consumer, so that the queue has a backlog.
func (w *workload) startPair(queue string) (*producer, *consumer) {
	p, c := w.newProducer(queue+"-sender", queue, 60), w.newConsumer(queue+"-reader", queue, 40)
	p.pace, c.pace = 6*w.knobs.think, 5*w.knobs.think
	w.jobs = append(w.jobs, p, c)
	return p, c
}

// sentAfter returns the messages that m's producer sent after m and that may be stored.
func (w *checker) sentAfter(m *message) (later []*message) {
	for _, other := range w.history.list {
		if other.producer == m.producer && other.n > m.n && other.sent != undone {
			later = append(later, other)
		}
	}
	return later
}

package sim

import (
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/message/selector"
)

// Red messages that are sent to routedSource move to routedRed. The others stay, and are copied through the topic
// routedRelay to routedCopies. Only the final drain reads that queue, so most copies outlive the message whose body
// they share.
const (
	routedSource = "routed"
	routedRed    = "routed-red"
	routedRelay  = "routed-relay"
	routedCopies = "routed-copies"
)

// startRoutes tests routes with plain sends, and with transactions, which are prepared if the run has a manager.
func (w *workload) startRoutes() {
	red, err := selector.Parse(selectorOf("red"))
	if err != nil {
		panic(err)
	}
	w.orderAll([]command.Command{
		&command.QueueCreate{Name: routedSource},
		&command.QueueCreate{Name: routedRed},
		&command.QueueCreate{Name: routedRelay, Routing: command.Multicast},
		&command.QueueCreate{Name: routedCopies},
	}, func() {
		w.orderAll([]command.Command{
			&command.RoutePut{Route: command.Route{Name: "red", From: routedSource, To: routedRed}, Filter: red.AppendTo(nil)},
			&command.RoutePut{Route: command.Route{Name: "copy", From: routedSource, To: routedRelay, Copy: true}},
			&command.RoutePut{Route: command.Route{Name: "relay", From: routedRelay, To: routedCopies}},
		}, w.startRoutedClients)
	})
}

// orderAll sends commands in any order. It calls next once all are confirmed, unless the workload has ended by then.
func (w *workload) orderAll(commands []command.Command, next func()) {
	open := len(commands)
	for _, c := range commands {
		w.order(c, func() {
			open--
			if open == 0 && !w.windingDown {
				next()
			}
		})
	}
}

func (w *workload) startRoutedClients() {
	w.watchQueue(routedSource, queueRules{final: w.checker.checkRoutedCopy})
	w.watchQueue(routedRed, queueRules{delivered: func(string, *message) { w.count("route: moved") }})
	w.watchQueue(routedCopies, queueRules{delivered: func(string, *message) { w.count("route: copied") }})
	w.startPair(routedSource)
	x := w.newMover("routed-mover", routedRed, []string{routedSource}, 12)
	x.prepares = w.manager != nil
	w.jobs = append(w.jobs, x)
}

// predictRoutes gives a new message for routedSource a color, and notes where it must arrive.
func (w *checker) predictRoutes(m *message) {
	m.color = colors[w.rng.IntN(len(colors))]
	if m.color == "red" {
		m.queue = routedRed
	} else {
		m.copied = &message{id: m.id, queue: routedCopies, traits: m.traits}
	}
}

// asIn returns the record of m in a queue: that of its copy, or m itself.
func (m *message) asIn(queue string) *message {
	c := m.copied
	if c == nil || queue != c.queue {
		return m
	}
	c.begun = m.begun
	c.sent = m.sent
	c.producer = m.producer
	c.n = m.n
	return c
}

// checkRoutedCopy checks that a message was copied once if it was stored, and otherwise not at all, even if its sender
// never learned which (K5).
func (w *checker) checkRoutedCopy(m *message) {
	if want := min(m.seen, 1); m.copied.drained != want {
		w.fail("K5", "%s: its route has made %d copies, want %d", m.about(), m.copied.drained, want)
	}
}

package migrate

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// event is a message that a program has received, or has failed to send.
type event struct{ Label, Content, Refusal string }

// outcome is what one step saw.
type outcome struct {
	events []event
	err    error
}

// held is a queue as an operator sees it. It is busy while it has a consumer or an unsettled delivery.
type held struct {
	Address, Name string
	Depth         int
	Busy          bool
}

// run plays the programs of a move once, on an old broker of its own.
type run struct {
	*move
	t       *testing.T
	java    net.Conn
	answers *json.Decoder
	// oldPorts and newPorts have the host:port of each protocol.
	oldPorts, newPorts map[string]string

	// node is nil until the consumers move.
	node    *cluster.Cluster
	bridged []string

	outcomes []outcome
	// left has the messages that no program has read, by queue.
	left map[string][]event
}

// play runs all steps. Given an earlier run, it moves to OncemQ on the way, and skips the consumers that the old broker
// refused: no user has those.
func play(t *testing.T, javaAddr string, m *move, earlier *run) *run {
	r := &run{move: m, t: t, left: map[string][]event{}}
	var err error
	r.java, err = net.Dial("tcp", javaAddr)
	r.check(err)
	r.answers = json.NewDecoder(r.java)
	start := map[string]string{"Verb": "start", "Broker": m.broker, "XML": m.xml, "Directory": t.TempDir()}
	r.check(r.ask(start, &r.oldPorts))
	defer func() { r.check(errors.Join(r.ask(step{Verb: "stop"}, nil), r.java.Close())) }()
	for i, s := range m.steps {
		if earlier != nil && s.phase == consumersMoved && r.node == nil {
			r.moveConsumers()
		}
		if earlier != nil && s.phase == bridgesGone && m.steps[i-1].phase != bridgesGone {
			r.finishBridges()
		}
		if earlier != nil && s.Verb != "send" && earlier.outcomes[i].err != nil {
			r.outcomes = append(r.outcomes, earlier.outcomes[i])
		} else {
			r.outcomes = append(r.outcomes, r.perform(s))
		}
	}
	r.collectLeftovers()
	return r
}

func (r *run) check(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatalf("at step %d: %v", len(r.outcomes), err)
	}
}

// ask sends a request to Moves.java, and returns the exception that it caused.
func (r *run) ask(request, result any) error {
	r.check(r.java.SetDeadline(time.Now().Add(testkit.Patience)))
	r.check(json.NewEncoder(r.java).Encode(request))
	answer := struct {
		Result any
		Error  string
	}{Result: result}
	r.check(r.answers.Decode(&answer))
	if answer.Error != "" {
		return errors.New(answer.Error)
	}
	return nil
}

// perform runs a step on the broker that the manual gives to its program at that time.
func (r *run) perform(s step) (o outcome) {
	ports := r.newPorts
	switch {
	case r.node == nil:
		ports = r.oldPorts
	case s.Verb == "send" && s.phase == consumersMoved:
		ports = r.oldPorts
		defer r.bridgeAll()
	case s.From.Subscription != "" && r.broker == "activemq":
		o.events, o.err = r.attempt(s, r.oldPorts)
	}
	for range max(s.tries, 1) {
		events, err := r.attempt(s, ports)
		o = outcome{append(o.events, events...), errors.Join(o.err, err)}
		if s.Verb != "send" {
			r.awaitIdle()
		}
		if len(events) == 0 {
			break
		}
	}
	if s.Verb == "send" && o.err != nil {
		return refusedAll(s, o.err)
	}
	return o
}

func refusedAll(s step, err error) (o outcome) {
	for _, l := range s.Letters {
		o.events = append(o.events, event{Label: l.Label, Refusal: err.Error()})
	}
	return o
}

func (r *run) attempt(s step, ports map[string]string) (events []event, err error) {
	s.Port = ports[s.Protocol]
	if s.Waiting, err = r.countWaiting(s); err != nil {
		return nil, err
	}
	switch {
	case s.Protocol != "stomp":
		err = r.ask(s, &events)
		return events, err
	case s.Verb == "send":
		return r.sendOverSTOMP(s), nil
	}
	return r.readOverSTOMP(s)
}

// countWaiting returns nil if a consumer can rely on its own protocol to find the end of a queue. STOMP has no way to
// ask, and the old brokers' queues can answer too early over AMQP and OpenWire.
func (r *run) countWaiting(s step) (count *int, err error) {
	switch {
	case s.Verb == "send", s.Protocol == "core", s.From.Subscription != "" && r.broker == "activemq":
	case r.node == nil:
		err = r.ask(step{Verb: "count", From: place{Name: s.queue, Selector: s.From.Selector}}, &count)
	case s.Protocol == "stomp":
		seen, err := r.attempt(step{Verb: "browse", Protocol: r.protocols[0], From: s.From}, r.newPorts)
		return new(len(seen)), err
	}
	return count, err
}

func (r *run) oldQueues() (all []held) {
	r.check(r.ask(step{Verb: "queues"}, &all))
	return all
}

// currentQueues lists the queues of the broker that has the consumers.
func (r *run) currentQueues() []held {
	if r.node == nil {
		return r.oldQueues()
	}
	return r.newQueues()
}

// awaitIdle waits until the broker has dealt with the end of a consumer.
func (r *run) awaitIdle() {
	testkit.Await(r.t, fmt.Sprintf("the consumer of step %d is gone", len(r.outcomes)), func() bool {
		return !slices.ContainsFunc(r.currentQueues(), func(q held) bool { return q.Busy })
	})
}

func (r *run) collectLeftovers() {
	for _, q := range r.currentQueues() {
		if q.Depth == 0 {
			continue
		}
		o := r.perform(step{Verb: "read", Protocol: r.protocols[0], From: place{Name: q.Name}, queue: q.Name})
		r.left[q.Name] = o.events
		if len(o.events) != q.Depth && r.node != nil {
			r.t.Errorf("%s is left with %d messages, of which a consumer gets %v (%v)", q.Name, q.Depth, o.events, o.err)
		}
	}
}

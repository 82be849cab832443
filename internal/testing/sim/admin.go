package sim

import (
	"errors"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/client"
	"github.com/oncemq/oncemq/internal/cluster/replica"
	msgcodec "github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// Timing of the admin API and its clients.
const (
	adminTimeout      = 5 * time.Second        // for one request, at the node and at the client
	adminPollInterval = 100 * time.Millisecond // how soon a client notices that the node's process has died
)

// admin is a client of the admin API. It creates, deletes, purges and reads queues through any node, and
// repeats requests that get no answer. If it has a relay, it also sends messages to its queues.
type admin struct {
	w      *workload
	name   string
	queues []string
	left   int
	at     int
	open   *call
	relay  *goClient
	snd    *client.Sender
	sends  int // sends that have no answer yet
	// again is the next request to make: a repeat of an unanswered one, or a read that follows a change.
	again *call
	tries int
	last  int // the number of queues read since the faults ended
}

// call is one request to one node.
type call struct {
	queue       string
	kind        Kind
	op          *Operation
	n           *node
	incarnation int
}

// startAdmins starts administrators that have queues of their own (K7), and others that delete and purge a
// queue while clients use it. It starts at most maxClients clients.
func (w *workload) startAdmins(maxClients int) {
	if w.knobs.admins {
		queues := []string{"x", "y", "z"}[:1+w.rng.IntN(3)]
		for i := range 2 + w.rng.IntN(2) {
			if maxClients--; maxClients < 0 {
				return
			}
			w.jobs = append(w.jobs, w.newAdmin([]string{"admin0", "admin1", "admin2"}[i], queues, 6+w.rng.IntN(15), w.chance(60)))
		}
	}
	if w.knobs.churn {
		w.checker.churned["u"] = true
		if maxClients -= 3; maxClients < 0 {
			return
		}
		w.jobs = append(w.jobs, w.newChurner("u0", "u", 40), w.newAdmin("remover", []string{"u"}, 8, false))
		if w.chance(50) {
			w.jobs = append(w.jobs, w.newChurner("u1", "u", 40))
		} else {
			w.jobs = append(w.jobs, w.newQpidClient("u1", "u", "u", 15))
		}
	}
}

func (w *workload) newAdmin(name string, queues []string, requests int, relay bool) *admin {
	x := &admin{w: w, name: name, queues: queues, left: requests, at: w.rng.IntN(len(w.cluster.nodes))}
	if relay {
		x.relay = w.newGoClient(name, false, func() { x.snd = x.relay.s.NewSender("", "") })
	}
	x.think()
	return x
}

func (x *admin) think() {
	long := 8 * x.w.knobs.think
	if x.w.windingDown {
		long = 20 * time.Millisecond
	}
	x.w.after(x.w.between(0, long), x.next)
}

// next makes the next request. When the run winds down, it reads each queue once.
func (x *admin) next() {
	w := x.w
	switch {
	case x.open != nil:
		return
	case x.again != nil:
		x.request(x.again.queue, x.again.kind)
		return
	case w.windingDown || x.left == 0:
		x.left = 0
		if w.windingDown && x.last < len(x.queues) && !w.checker.churned[x.queues[x.last]] {
			x.request(x.queues[x.last], Read)
		} else if !w.windingDown {
			w.after(100*time.Millisecond, x.next)
		}
		return
	}
	x.left--
	queue := x.queues[w.rng.IntN(len(x.queues))]
	switch pick := w.rng.IntN(20); {
	case pick < 6:
		x.request(queue, Create)
	case pick < 9:
		x.request(queue, Delete)
	case pick < 12:
		x.request(queue, Purge)
	case pick < 15 && x.snd != nil:
		x.send(queue)
		x.think()
	default:
		x.request(queue, Read)
	}
}

// request sends a request to the current node.
func (x *admin) request(queue string, kind Kind) {
	w := x.w
	c := &call{
		queue: queue, kind: kind, n: w.cluster.nodes[x.at], op: w.checker.invoke(w.checker.object(queue), x.name, kind),
	}
	x.open, x.again = c, nil
	w.ops++
	w.after(w.between(w.knobs.clientDelay[0], w.knobs.clientDelay[1]), func() {
		n := c.n
		switch {
		case n.poweredOff || w.cluster.cutOff[n.id]:
			w.after(time.Second, func() { x.fail(c, true, "dial timed out") })
		case !n.up:
			x.fail(c, true, "connection refused")
		default:
			c.incarnation = n.incarnation
			n.after(w.between(0, w.knobs.wakeup), func() { x.serve(c) })
			w.after(adminTimeout, func() { x.fail(c, false, "no answer in time") })
			x.watchNode(c)
		}
	})
}

// watchNode fails the call once the node's process has died.
func (x *admin) watchNode(c *call) {
	x.w.after(adminPollInterval, func() {
		switch {
		case x.open != c:
		case c.n.incarnation != c.incarnation && !c.n.poweredOff:
			x.fail(c, false, "connection reset")
		default:
			x.watchNode(c)
		}
	})
}

// serve handles the request on the node, in the same order of steps as packages admin and node.
func (x *admin) serve(c *call) {
	n := c.n
	var cmd command.Command
	switch c.kind {
	case Create:
		cmd = &command.QueueCreate{Name: c.queue}
	case Delete:
		cmd = &command.QueueDelete{Name: c.queue}
	case Purge:
		cmd = &command.QueuePurge{Name: c.queue}
	default:
		n.step.Barrier(func(ok bool) {
			var found Operation
			if q, is := n.step.Machine().Queue(c.queue); ok && is {
				found = Operation{Incarnation: uint64(q.Incarnation), Number: q.Depth}
			}
			x.answer(c, func() {
				if !ok {
					x.fail(c, true, "no majority")
					return
				}
				x.done(c, found)
			})
		})
		n.kick()
		return
	}
	err := n.step.Request(cmd, func(e command.Effect, err error) {
		x.answer(c, func() { x.applied(c, &e, err) })
	})
	if err != nil {
		x.answer(c, func() { x.fail(c, errors.Is(err, replica.ErrNoEpoch), err.Error()) })
	}
	n.kick()
}

// answer sends a node's reply to its client. The reply is lost if the node dies or is cut off from its clients.
func (x *admin) answer(c *call, then func()) {
	w := x.w
	c.n.after(w.between(0, w.knobs.wakeup), func() {
		if !w.cluster.cutOff[c.n.id] {
			w.after(w.between(w.knobs.clientDelay[0], w.knobs.clientDelay[1]), then)
		}
	})
}

// applied turns a command's effect into the call's result.
func (x *admin) applied(c *call, e *command.Effect, err error) {
	switch {
	case err != nil:
		x.fail(c, false, err.Error())
	case e.Refusal != nil && e.Refusal.Condition == command.CondNotFound:
		x.done(c, Operation{})
	case e.Refusal != nil:
		x.fail(c, true, e.Refusal.Description)
	default:
		removed := uint64(command.DetailOf[command.Removed](*e))
		x.done(c, Operation{Incarnation: uint64(e.Incarnation), Existed: e.Existed, Number: removed})
	}
}

// done records the answer to a call.
func (x *admin) done(c *call, found Operation) {
	w := x.w
	if x.open != c {
		return
	}
	op := c.op
	op.Incarnation = found.Incarnation
	op.Existed = found.Existed
	op.Number = found.Number
	w.checker.told(op)
	w.logf("%s at n%d: %s: %v", x.name, c.n.id, c.queue, op)
	if found.Incarnation != 0 {
		w.count("queue: " + c.kind.String())
	}
	if c.kind == Read && w.windingDown {
		x.last++
	}
	x.open, x.tries = nil, 0
	if c.kind != Read && w.chance(40) { // check at once that another node shows the change
		x.again = &call{queue: c.queue, kind: Read}
		x.at = (x.at + 1 + w.rng.IntN(2)) % len(w.cluster.nodes)
		w.after(w.between(0, time.Millisecond), x.next)
		return
	}
	x.think()
}

// fail records that a call got no answer, and retries it at another node. If void is set, the call certainly
// had no effect.
func (x *admin) fail(c *call, void bool, why string) {
	w := x.w
	if x.open != c {
		return
	}
	c.op.void = void || c.kind == Read
	w.logf("%s at n%d: %v %s: %s", x.name, c.n.id, c.kind, c.queue, why)
	if !c.op.void {
		w.count("queue: no answer")
	}
	x.open = nil
	x.at = (x.at + 1 + w.rng.IntN(2)) % len(w.cluster.nodes)
	if x.tries++; x.tries <= 3 || c.kind == Read && w.windingDown {
		x.again = c
	} else {
		x.tries = 0
	}
	w.after(w.between(20*time.Millisecond, 400*time.Millisecond), x.next)
}

// send sends a message through the anonymous relay. That creates the queue, unless this connection has done so
// before.
func (x *admin) send(queue string) {
	w := x.w
	if x.relay.ended() || x.snd.Err() != nil {
		return
	}
	op := w.checker.invoke(w.checker.object(queue), x.name, Send)
	payload := msgcodec.AppendProperties(nil, &msgcodec.Properties{To: queue})
	s := x.snd.Send(msgcodec.AppendData(payload, []byte("thing")))
	x.sends++
	w.ops++
	x.relay.k.then(&s.Op, func() {
		x.sends--
		err := s.Err()
		var refused *amqp.Error
		switch {
		case err == nil:
			op.Incarnation = AnyIncarnation
			w.checker.told(op)
			w.count("queue: send")
		case errors.Is(err, client.ErrUnknown):
		case errors.As(err, &refused) && refused.Condition == amqp.ErrCondNotFound:
			w.checker.told(op)
		case errors.As(err, &refused):
			op.Kind = Create // the message was refused, but its queue may have been created
		default:
			op.void = true
		}
	})
	x.relay.a.pump()
}

// leave closes the relay.
func (x *admin) leave() {
	if x.relay != nil {
		x.relay.leave()
	}
}

func (x *admin) over() bool {
	if x.open != nil || x.again != nil {
		return false
	}
	if x.relay != nil && !x.relay.ended() && (x.sends > 0 || !x.relay.s.Opening.Done()) {
		return false
	}
	return x.w.windingDown && (x.last >= len(x.queues) || x.w.checker.churned[x.queues[0]])
}

func (x *admin) about() string { return x.name + " administers" }

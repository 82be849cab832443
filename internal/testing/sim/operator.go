package sim

import (
	"errors"
	"slices"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/cluster/replica"
)

// An operator's time-outs.
const (
	orderTimeout = 2 * time.Second // for a request to one node
	awaitBound   = 6 * time.Second // for a change to take effect
)

// operator changes the membership, transfers leadership and drains nodes, while the clients work and faults
// occur. It takes one step at a time, through a random node, and repeats unanswered requests.
type operator struct {
	w     *cluster
	steps []func() // the remaining steps
	going bool     // a step is in progress
	most  int      // the number of nodes that will have been created by the end
	joins int      // the number of join tokens created so far
	// joined and left list the nodes whose addition or removal was confirmed.
	joined, left []command.NodeID
	turn         int // numbers the requests, so that a late answer can be ignored

	site     string // the site that new nodes join, or "" for the active one
	switched bool   // the operator has asked for a switchover or a promotion
}

// startOperator chooses the operator's steps at random, and starts it. Call it before any node has joined.
func (w *cluster) startOperator() {
	o := &operator{w: w, most: len(w.nodes)}
	w.operator = o
	if w.cfg.Standby {
		o.planStandby()
		o.begin()
		return
	}
	if w.cfg.Five {
		o.planFive()
		o.extras()
		o.begin()
		return
	}
	if len(w.nodes) == 1 {
		o.grow()
		if w.chance(50) {
			o.replace(w.chance(50))
		}
		o.extras()
		o.begin()
		return
	}
	switch w.rng.IntN(5) {
	case 0:
		for range 1 + w.rng.IntN(3) {
			o.replace(true)
		}
	case 1:
		o.lose()
		o.replace(true)
	case 2:
		o.join(nil)
		o.steps = append(o.steps, func() { o.remove(o.pick(w.chance(50))) })
	case 3:
		o.join(nil)
		o.join(nil)
		o.steps = append(o.steps, func() { o.remove(o.pick(w.chance(50))) })
		o.replace(w.chance(50))
	case 4:
		o.shrink()
		o.grow()
	}
	o.extras()
	o.begin()
}

// begin schedules the first step.
func (o *operator) begin() {
	o.going = true
	o.w.after(o.w.between(0, time.Second), o.next)
}

// next schedules the next step. Sometimes it first transfers leadership or drains a node.
func (o *operator) next() {
	w := o.w
	o.going = false
	if w.windingDown || len(o.steps) == 0 {
		o.steps = nil
		return
	}
	o.going = true
	if w.chance(40) {
		o.move()
	}
	step := o.steps[0]
	o.steps = o.steps[1:]
	w.after(w.between(0, 500*time.Millisecond), step)
}

// done ends a step. Usually the next step waits until this one has taken effect.
func (o *operator) done() {
	w := o.w
	if w.chance(40) {
		w.after(w.between(0, time.Second), o.next)
		return
	}
	until := w.now + awaitBound
	var look func()
	look = func() {
		if w.now >= until || w.windingDown || w.unsettled() == "" {
			o.next()
			return
		}
		w.after(50*time.Millisecond, look)
	}
	look()
}

// over reports whether no step is in progress.
func (o *operator) over() bool { return !o.going }

// ask submits a command through a random node, and repeats that until it gets an answer.
func (o *operator) ask(cmd func() command.Command, then func(e command.Effect)) {
	w := o.w
	o.turn++
	turn := o.turn
	again := func() {
		if o.turn == turn {
			w.after(w.between(50*time.Millisecond, 300*time.Millisecond), func() {
				if o.turn == turn {
					o.ask(cmd, then)
				}
			})
		}
	}
	n := w.nodes[w.rng.IntN(len(w.nodes))]
	if !n.up || n.paused || n.epoch == 0 || w.cutOff[n.id] {
		again()
		return
	}
	answered := false
	err := n.step.Request(cmd(), func(e command.Effect, err error) {
		w.after(w.between(w.knobs.clientDelay[0], w.knobs.clientDelay[1]), func() {
			switch {
			case o.turn != turn || answered:
			case err != nil:
				again()
			default:
				answered = true
				o.turn++
				then(e)
			}
		})
	})
	n.kick()
	if err != nil {
		if !errors.Is(err, replica.ErrNoEpoch) {
			w.fail("K14", "n%d refuses an operator's request: %v", n.id, err)
		}
		again()
		return
	}
	w.after(orderTimeout, func() {
		if o.turn == turn {
			w.count("operator without an answer")
			again()
		}
	})
}

// join adds a step in which a new node joins. If old is not nil, the new node replaces the member that old
// returns.
func (o *operator) join(old func() command.NodeID) {
	o.most++
	o.steps = append(o.steps, func() {
		var replace command.NodeID
		if old != nil {
			replace = old()
		}
		o.letIn(replace)
	})
}

// letIn creates a join token, and lets a node join with it.
func (o *operator) letIn(replace command.NodeID) {
	w := o.w
	o.joins++
	token := [32]byte{1, byte(o.joins)}
	if replace == 0 {
		w.logf("the operator lets a node join")
	} else {
		w.logf("the operator lets a node join in the place of n%d", replace)
	}
	put := func() command.Command {
		return &command.TokenPut{Hash: token, Expires: 1 << 50, Replace: replace, Site: o.site}
	}
	o.ask(put, func(e command.Effect) {
		switch {
		// The token may already exist from an unanswered request.
		case e.Refusal == nil || e.Refusal.Condition == command.CondPrecondition:
			o.admit(token, replace)
			return
		// The operator chose the member to replace from a lagging node's state.
		case e.Refusal.Condition == command.CondNotFound && w.nodes[replace-1].removed:
			w.count("token for who was removed")
		default:
			w.fail("K10", "a token is refused: %s", e.Refusal.Description)
		}
		o.done()
	})
}

// mostMembers is the documented limit of a cluster's members, not counting those that are leaving.
const mostMembers = 6

// admit adds a member with the token, and starts its node.
func (o *operator) admit(token [32]byte, replace command.NodeID) {
	w := o.w
	add := func() command.Command {
		return &command.MemberAdd{Token: token, Key: token, Addresses: command.Addresses{Peer: "peer"}}
	}
	o.ask(add, func(e command.Effect) {
		switch {
		case e.Refusal != nil && (w.timeSet || w.setting) && e.Refusal.Condition == command.CondUnauthorized:
			w.count("token ended by the time that was set") // SetTime may be applied before it is answered
			o.letIn(replace)
			return
		case e.Refusal != nil && e.Refusal.Condition == command.CondLimit && replace == 0 &&
			len(o.members()) == mostMembers:
			w.count("join refused at the limit")
		case e.Refusal != nil:
			w.fail("K10", "a node with a token isn't let in: %s", e.Refusal.Description)
		case e.Detail != command.NodeID(len(w.nodes)+1):
			w.fail("K8", "a new node gets the id %v, and there were %d", e.Detail, len(w.nodes))
		default:
			w.count("node joined")
			n := w.newNode(false)
			w.logf("n%d joins", n.id)
			o.joined = append(o.joined, command.NodeID(n.id))
			if replace != 0 {
				w.count("node replaced")
				o.left = append(o.left, replace)
			}
			if w.chance(80) {
				n.start()
			} else { // for a while, the cluster has a member that is not running
				w.after(w.between(0, 2*time.Second), n.start)
			}
		}
		o.done()
	})
}

// grow adds the steps that grow a single node to three.
func (o *operator) grow() {
	o.w.singleVoter = true
	o.join(nil)
	o.join(nil)
}

// shrink adds a step that removes all members but one.
func (o *operator) shrink() {
	o.w.singleVoter = true
	o.steps = append(o.steps, func() {
		stays := o.pick(o.w.chance(30))
		var going []command.NodeID
		for _, x := range o.members() {
			if x != stays {
				going = append(going, x)
			}
		}
		o.remove(going...)
	})
}

// replace adds a step that replaces the leader. If any is set, it may replace another member.
func (o *operator) replace(any bool) {
	o.join(func() command.NodeID { return o.pick(!any || o.w.chance(40)) })
}

// lose adds a step that destroys a node's machine permanently.
func (o *operator) lose() {
	o.steps = append(o.steps, func() {
		w := o.w
		n := w.nodeAt(int(o.pick(w.chance(50))))
		if n == nil || w.lossy != nil || !w.spare(n) || w.singleVoter {
			o.done()
			return
		}
		w.count("node lost for good")
		w.logf("n%d's machine burns down", n.id)
		w.lost = n
		n.crash(true)
		n.gone, n.held = true, false
		o.next()
	})
}

// remove requests the removal of members.
func (o *operator) remove(ids ...command.NodeID) {
	w := o.w
	if len(ids) == 0 || ids[0] == 0 { // no node is running, so no member could be chosen
		o.done()
		return
	}
	w.logf("the operator removes %v", ids)
	o.ask(func() command.Command { return &command.MemberRemove{Nodes: ids} }, func(e command.Effect) {
		if e.Refusal != nil { // a removal may be refused, depending on the voters at that moment
			w.count("removal refused")
			w.logf("the removal is refused: %s", e.Refusal.Description)
		} else {
			w.count("members told to go")
			o.left = append(o.left, ids...)
		}
		o.done()
	})
}

// members returns the members that are not leaving, according to the most advanced node.
func (o *operator) members() (ids []command.NodeID) {
	if m := o.w.machine(); m != nil {
		for _, x := range m.Members() {
			if !x.Leaving {
				ids = append(ids, x.ID)
			}
		}
	}
	return ids
}

// pick chooses a member: the destroyed node if there is one, else the leader if that is wanted, else a random
// one. It returns 0 if no node is running.
func (o *operator) pick(leader bool) command.NodeID {
	w, ids := o.w, o.members()
	switch {
	case w.lost != nil:
		return command.NodeID(w.lost.id)
	case leader && slices.Contains(ids, command.NodeID(w.leader().id)):
		return command.NodeID(w.leader().id)
	case len(ids) == 0:
		return 0
	}
	return ids[w.rng.IntN(len(ids))]
}

// move transfers leadership, or drains a node.
func (o *operator) move() {
	w := o.w
	to := o.pick(false)
	switch kind := w.rng.IntN(3); {
	case kind == 0 && to != 0:
		if n := w.nodes[w.rng.IntN(len(w.nodes))]; n.up {
			w.count("transfer of leadership asked for")
			w.logf("the operator asks n%d for leadership of n%d", n.id, to)
			n.run(n.incarnation, func() { n.step.Transfer(to); n.kick() })
		}
	case kind == 1:
		if n := w.leader(); n.up {
			w.count("step-down")
			w.logf("the operator has n%d step down", n.id)
			n.run(n.incarnation, func() { n.step.Transfer(0); n.kick() })
		}
	case to != 0:
		w.nodes[to-1].drain(w.between(500*time.Millisecond, 4*time.Second))
	}
}

// unkept describes a confirmed membership change that the state does not show. It returns "" if there is none.
func (o *operator) unkept(m *state.Machine) string {
	for _, id := range o.left {
		if !m.Removed(id) {
			return "a node that was told to go is still a member"
		}
	}
	for _, id := range o.joined {
		if _, is := m.Member(id); !is && !slices.Contains(o.left, id) {
			return "a node that was let in is no member"
		}
	}
	return ""
}

// drain closes a node's connections within a second, and refuses new ones for a while. The node also gives up
// leadership.
func (n *node) drain(lasts time.Duration) {
	if !n.up || n.drained {
		return
	}
	w := n.w
	w.count("node drained")
	w.logf("n%d is drained for %v", n.id, lasts)
	n.drained = true
	n.run(n.incarnation, n.handOver)
	for _, c := range slices.Clone(n.order) {
		n.after(w.between(0, time.Second), func() {
			if c.driver == nil {
				c.lost(command.EndReset)
			} else if !c.over {
				c.driver.Stop("this node is drained: connect to another node", n.clock())
				c.turn()
			}
		})
	}
	w.after(lasts, n.undrain)
}

// handOver makes a drained node give up leadership, and checks again each second.
func (n *node) handOver() {
	if !n.drained {
		return
	}
	if n.leads {
		n.step.Transfer(0)
		n.kick()
	}
	n.after(time.Second, n.handOver)
}

// undrain lets the node accept clients again.
func (n *node) undrain() {
	if n.drained {
		n.drained = false
		n.w.logf("n%d is open to clients", n.id)
	}
}

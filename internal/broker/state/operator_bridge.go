package state

import (
	"cmp"
	"encoding/hex"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// This file creates, changes and deletes this cluster's bridges (internal/bridge/README.md).

// maxBridgeError limits the stored text of a bridge's latest error, in bytes.
const maxBridgeError = 1024

// subscriptionFor returns the command that would create the subscription through which a bridge reads a local topic.
func subscriptionFor(b *command.Bridge, claimName string, filter []byte) *command.SubscriptionCreate {
	return &command.SubscriptionCreate{
		Topic: b.From.Address, User: command.BridgePrincipal, Container: claimName, Name: b.Name, Filter: filter,
	}
}

// sourceOf returns the local queue or subscription that b reads, or nil.
func (op *operator) sourceOf(b *bridge) *subscription {
	a := op.addresses.byName[b.From.Address]
	switch {
	case !b.From.Local() || a == nil:
		return nil
	case b.From.Topic:
		key, _ := createdAs(subscriptionFor(&b.Bridge, b.claimName, nil))
		return op.subscriptions.named[key]
	}
	return a.queue
}

func (op *operator) claimNameOf(name string) string {
	return name + "@" + hex.EncodeToString(op.cluster.id[:6])
}

// checkBridgePut leaves the source in p.address, and its selector in p.filter, if a new bridge reads a local topic.
func (op *operator) checkBridgePut(c *command.BridgePut, p *plan) *command.Refusal {
	want := &c.Bridge
	if b := op.bridges.byName[want.Name]; b != nil {
		same := func(x, y *command.BridgeEnd) bool {
			return x.Local() == y.Local() && x.Address == y.Address && (x.Local() || x.Topic == y.Topic)
		}
		switch {
		case c.OnlyNew || (b.state == command.BridgeRemoving && !op.cluster.has(command.PutDuringRemoval)):
			return refusal(command.CondPrecondition, "bridge %q exists, and is %s", b.Name, op.bridges.stateOf(b))
		case !same(&b.From, &want.From) || !same(&b.To, &want.To) || b.Selector != want.Selector,
			b.Subscription != want.Subscription:
			return refusal(command.CondPrecondition,
				"bridge %q has other addresses or another selector, which cannot change: remove it first", b.Name)
		}
		return nil
	}
	if len(op.bridges.byName) >= maxBridges || op.entry.position > maxIDPosition {
		return refusal(command.CondLimit, "a cluster can have %d bridges", maxBridges)
	}
	for _, e := range []*command.BridgeEnd{&want.From, &want.To} {
		switch a := op.addresses.byName[e.Address]; {
		case !e.Local():
		case a == nil || (a.temporary != nil && a.owned()):
			return refusal(command.CondNotFound, "there is no queue or topic %+.300q: create it first", e.Address)
		case e.Topic && !a.topic:
			return refusal(command.CondPrecondition, "%q is a queue, not a topic", e.Address)
		}
	}
	if want.Subscription != "" {
		if _, refused := targetSubscription(want, op.addresses.byName[want.To.Address]); refused != nil {
			return refused
		}
	}
	if refused := op.checkBridgeCycle(want); refused != nil {
		return refused
	}
	if want.From.Local() && op.addresses.byName[want.From.Address].topic {
		return op.subscriptions.checkCreate(subscriptionFor(want, op.claimNameOf(want.Name), c.Filter), p)
	}
	return nil
}

// changeBridgePut answers whether the bridge existed.
func (op *operator) changeBridgePut(c *command.BridgePut, p *plan) command.Effect {
	want := c.Bridge
	b, existed := op.bridges.byName[want.Name]
	if !existed {
		b = &bridge{
			Bridge: want, id: command.IndexPosition(op.entry.index, op.entry.position), claimName: op.claimNameOf(want.Name),
		}
		for _, e := range []*command.BridgeEnd{&b.From, &b.To} {
			e.Topic = e.Topic || (e.Local() && op.addresses.byName[e.Address].topic)
		}
		op.bridges.addBridge(b)
		op.startGeneration(b)
	}
	if p.address != nil && p.subscription == nil { // the topic keeps messages from now on, even if the target is down
		key, options := createdAs(subscriptionFor(&want, b.claimName, nil))
		op.subscriptions.noteFilterText(op.subscriptions.create(p.address, key, options, p.filter), want.Selector)
	}
	want.From.Topic, want.To.Topic = b.From.Topic, b.To.Topic
	if want.User == b.User && want.SecretName == "" {
		want.Password = cmp.Or(want.Password, b.Password)
	}
	b.Bridge = want
	if b.state == command.BridgeHalted && op.cluster.has(command.PutRestartsHaltedBridge) {
		b.state = command.BridgeConnecting // the right hosts may be back; if not, the ends halt it again
	}
	op.revise(b, b.state)
	return command.Effect{Existed: existed}
}

// startGeneration makes b a new bridge to its ends. A generation must be higher than all earlier ones, even after a
// restore has set the log's index back. The time in µs sees to that, because it rises faster than the index.
func (op *operator) startGeneration(b *bridge) {
	b.generation = uint64(op.cluster.wall.steady())*1000 + op.entry.index
	b.timeline = op.cluster.timeline
	b.inDoubt = false
	b.peer.Cluster = [16]byte{}
	b.attempts = command.BridgeAttempts{}
	b.lastError = ""
	b.errorAt = 0
}

// revise sets the state of b, and makes its node start over.
func (op *operator) revise(b *bridge, state command.BridgeState) {
	if state == command.BridgeRunning || state == command.BridgeBlocked {
		state = command.BridgeConnecting
	}
	b.state, b.revision = state, command.IndexPosition(op.entry.index, op.entry.position)
	op.bridges.markBridge(b)
}

// foreignClaims returns the claims that other clusters' bridges have under a name, in order of ID.
func (op *operator) foreignClaims(name string) (all []*bridgeClaim) {
	for _, key := range sortedClaims(op.bridges.claims) {
		if key.name == name && key.principal != command.BridgePrincipal {
			all = append(all, op.bridges.claims[key])
		}
	}
	return all
}

func (op *operator) checkBridgeChange(c *command.BridgeChange, _ *plan) *command.Refusal {
	b := op.bridges.byName[c.Name]
	switch {
	case c.Action > command.BridgeRelease:
		return refusal(command.CondInvalid, "there is no action %d for a bridge", c.Action)
	case c.Action == command.BridgeRelease && len(op.foreignClaims(c.Name)) == 0:
		return refusal(command.CondNotFound, "no bridge %+.300q has an end here; see oncemq bridge ends", c.Name)
	case c.Action == command.BridgeRelease:
		return nil
	case b == nil:
		return refusal(command.CondNotFound, "there is no bridge %+.300q; see oncemq bridge ls", c.Name)
	case c.Action >= command.BridgeRemove:
		return nil
	}
	state := op.bridges.stateOf(b)
	if state == command.BridgeRemoving || (state == command.BridgeHalted) != (c.Action == command.BridgeReset) {
		return refusal(command.CondPrecondition, "bridge %q is %s; see oncemq bridge why", b.Name, state)
	}
	return nil
}

func (op *operator) changeBridge(c *command.BridgeChange, _ *plan) command.Effect {
	switch b := op.bridges.byName[c.Name]; c.Action {
	case command.BridgePause:
		if b.inDoubt {
			op.revise(b, command.BridgePausing)
		} else {
			op.revise(b, command.BridgePaused)
		}
	case command.BridgeResume:
		if b.state >= command.BridgePausing {
			op.revise(b, command.BridgeConnecting)
		}
	case command.BridgeReset:
		// A remote source holds the old generation's deliveries until a run reaches it.
		holds := !b.From.Local() && op.bridges.hasRemoteClaim(b) && op.cluster.has(command.ResetLeavesDoubt)
		op.forgetClaims(b)
		op.startGeneration(b)
		b.inDoubt = holds
		op.revise(b, command.BridgeConnecting)
	case command.BridgeRemove, command.BridgeDelete:
		if c.Action == command.BridgeDelete || !op.mayReachEnds(b) {
			op.deleteBridge(b)
		} else {
			op.revise(b, command.BridgeRemoving)
		}
	case command.BridgeRelease:
		for _, k := range op.foreignClaims(c.Name) {
			op.endpoints.forgetClaim(k)
			op.endpoints.unsubscribeClaim(k)
		}
	}
	return command.Effect{}
}

// mayReachEnds reports whether a run may clean up after b. A restored cluster may be a copy, and must leave the ends of
// the original's bridge alone.
func (op *operator) mayReachEnds(b *bridge) bool {
	return b.timeline == op.cluster.timeline &&
		(b.state != command.BridgeHalted || op.cluster.has(command.HaltedBridgeCleansUp))
}

func (op *operator) forgetClaims(b *bridge) {
	op.endpoints.forgetClaim(op.bridges.claimOf(b, true))
	op.endpoints.forgetClaim(op.bridges.claimOf(b, false))
}

func (op *operator) deleteBridge(b *bridge) {
	op.forgetClaims(b)
	if s := op.sourceOf(b); s != nil && s.ofTopic() {
		op.subscriptions.end(s)
	}
	op.bridges.dropBridge(b)
}

func (op *operator) changeBridgeReport(c *command.BridgeReport, _ *plan) command.Effect {
	b := op.bridges.byName[c.Name]
	if b == nil || b.revision != c.Revision || !op.bridges.stateOf(b).Active() || c.State > command.BridgeRemoved {
		return command.Effect{}
	}
	for _, source := range []bool{false, true} {
		if k := op.bridges.claimOf(b, source); k != nil && k.run > c.Run {
			return command.Effect{}
		}
	}
	if c.State == command.BridgeRemoved {
		op.deleteBridge(b)
		return command.Effect{}
	}
	b.state, b.node = c.State, op.entry.record.Node
	b.inDoubt = b.inDoubt && c.State != command.BridgePaused && c.State != command.BridgeDone
	b.peer = cmp.Or(c.Peer, b.peer)
	b.attempts = b.attempts.With(c.Run, c.Attempt)
	if c.Error != "" {
		b.lastError, b.errorAt = truncate(c.Error, maxBridgeError), op.cluster.wall.now
	}
	op.bridges.markBridge(b)
	return command.Effect{}
}

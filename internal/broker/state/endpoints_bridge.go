package state

import (
	"cmp"
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// This file lets a run of a bridge claim an end (internal/bridge/README.md). A run claims the target first, which
// fences earlier runs, and learns the number of the last message that has crossed. It then claims the source with that
// number. The source's link numbers its deliveries, and keeps them when it ends, so the number decides each of them.

// maxClaimName limits the name under which a bridge claims its ends, in bytes.
const maxClaimName = 255

func keyOfClaim(c *command.BridgeClaim, p *plan) claimKey {
	return claimKey{p.conn.client.key.principal, c.Name, c.Link != 0}
}

// claimedLink returns the link of a source, or nil if k is nil or has none.
func (ep *endpoints) claimedLink(k *bridgeClaim) *link {
	if k == nil || !k.key.source {
		return nil
	}
	return ep.links.byID[k.holder]
}

func refuseBridgeLink() *command.Refusal {
	return refusal(command.CondIllegalState, "a bridge needs a new link, without credit, on a plain session")
}

func (ep *endpoints) checkBridgeClaim(c *command.BridgeClaim, p *plan) checkResult {
	key := keyOfClaim(c, p)
	l := p.conn.links[c.Link]
	switch sending := ep.bridges.targets[p.conn.id]; {
	case key.source && (l == nil || l.ended || l.presettled || l.session != nil || l.bridge != nil || l.dispatched != 0),
		!key.source && sending != nil && sending != ep.bridges.claims[key]:
		return p.refuse(refuseBridgeLink())
	}
	if refused := ep.checkClaimant(c, key); refused != nil {
		return p.refuse(refused)
	}
	return proceed
}

// checkBridgeLink checks the claim of a LinkOpen. If the bridge has read its topic as another user, it sets
// p.subscription to that user's subscription.
func (ep *endpoints) checkBridgeLink(c *command.LinkOpen, p *plan) *command.Refusal {
	if c.Presettled || p.session != nil || c.Bridge.Link != c.Link {
		return refuseBridgeLink()
	}
	key := keyOfClaim(c.Bridge, p)
	if refused := ep.checkClaimant(c.Bridge, key); refused != nil {
		return refused
	}
	s := ep.inheritedSubscription(ep.bridges.findClaim(key, c.Bridge.Key), key)
	if s == nil || keyOf(p.conn, &c.Subscription) != key.subscription() {
		return nil
	}
	if s.address != p.address || s.options != c.Subscription || !s.filter.same(p.filter) {
		return refusal(command.CondPrecondition, "the bridge's subscription has another topic or selector")
	}
	p.subscription = s
	return nil
}

// inheritedSubscription returns the subscription that passes to the user of key together with k, or nil. k may be nil.
func (ep *endpoints) inheritedSubscription(k *bridgeClaim, key claimKey) *subscription {
	if k == nil || k.key == key || !key.source {
		return nil
	}
	return ep.subscriptions.named[k.key.subscription()]
}

// checkClaimant returns why a run may not have the end that key names, or nil.
func (ep *endpoints) checkClaimant(c *command.BridgeClaim, key claimKey) *command.Refusal {
	k := ep.bridges.findClaim(key, c.Key)
	own := ep.bridges.claiming(c.Name)
	if ep.inheritedSubscription(k, key) != nil {
		if s := ep.subscriptions.named[key.subscription()]; s != nil {
			return refusal(command.CondPrecondition, "the bridge's new user has a subscription %q of its own: "+
				"delete that one (oncemq sub rm)", s.fullName())
		}
		if refused := ep.addresses.queuesOverQuota(ep.access.accounts.find(key.principal), 1); refused != nil {
			return refused
		}
	}
	switch {
	case c.Name == "" || len(c.Name) > maxClaimName:
		return refusal(command.CondInvalid, "a bridge's name must have 1 to %d bytes", maxClaimName)
	// A restore changes the cluster's ID, but keeps its claims.
	case !slices.Contains([][16]byte{{}, ep.cluster.id, ep.cluster.originalID()}, c.Cluster) &&
		(k == nil || k.generation != c.Generation):
		return refusal(command.CondOtherCluster, "the bridge has its end in another cluster")
	case key.principal == command.BridgePrincipal &&
		(own == nil || own.generation != c.Generation || !ep.bridges.stateOf(own).Active()):
		return refusal(command.CondStolen, "the bridge has been stopped or changed")
	case k != nil && cmp.Or(cmp.Compare(c.Generation, k.generation), cmp.Compare(c.Run, k.run)) <= 0:
		return refusal(command.CondStolen, "a later run of bridge %q has claimed this end", c.Name)
	case ep.bridges.claims[key] == nil &&
		(ep.entry.position > maxIDPosition || ep.countClaims(key.principal) >= maxClaims):
		return refusal(command.CondLimit, "a user's bridges can have %d ends here: see oncemq bridge ends", maxClaims)
	case c.Final:
		return nil
	case k == nil || k.generation != c.Generation:
		return ep.checkAgreement(c, nil)
	}
	return ep.checkAgreement(c, k)
}

func (ep *endpoints) countClaims(principal string) (n int) {
	for _, key := range sortedClaims(ep.bridges.claims) {
		if key.principal == principal {
			n++
		}
	}
	return n
}

// checkAgreement refuses a claim if going on could skip a message. k is the claim of the same generation, or nil.
func (ep *endpoints) checkAgreement(c *command.BridgeClaim, k *bridgeClaim) *command.Refusal {
	switch l := ep.claimedLink(k); {
	case k != nil && k.timeline != ep.cluster.timeline:
		return refusal(command.CondDiverged,
			"its cluster was restored or recovered by force, so messages may be missing or may cross again")
	case k == nil && c.Cluster != [16]byte{}:
		return refusal(command.CondDiverged, "its cluster has released the bridge, or was restored to a time before it, "+
			"so messages may be missing or may cross again")
	case c.Link == 0 || !c.Numbered:
	case k == nil && c.Last != 0, l != nil && c.Last > l.dispatched:
		return refusal(command.CondDiverged,
			"it has lost its record of messages that the target has stored, so they may cross again")
	case k != nil && k.numbered && k.last > c.Last:
		return refusal(command.CondDiverged,
			"the target no longer knows of messages that it had stored, so they may be missing there")
	}
	return nil
}

func (ep *endpoints) changeBridgeClaim(c *command.BridgeClaim, p *plan) {
	last := ep.grantClaim(c, p)
	e := ep.entry.emit(p.conn, command.EffectQueue)
	e.Request = c.Request
	e.Number = last
	e.Detail = ep.cluster.id
}

// passClaim gives k and its subscription to the user of key.
func (ep *endpoints) passClaim(k *bridgeClaim, key claimKey) {
	if s := ep.inheritedSubscription(k, key); s != nil {
		ep.subscriptions.pass(s, key.principal)
	}
	ep.bridges.rekeyClaim(k, key)
}

// grantClaim gives an end to a run, and returns the number of the last message that it knows to have crossed.
func (ep *endpoints) grantClaim(c *command.BridgeClaim, p *plan) (last uint64) {
	key := keyOfClaim(c, p)
	k := ep.bridges.findClaim(key, c.Key)
	if k == nil {
		k = &bridgeClaim{id: command.IndexPosition(ep.entry.index, ep.entry.position), key: key}
		ep.bridges.addClaim(k)
	} else if k.key != key {
		ep.passClaim(k, key)
	}
	k.secret = c.Key
	// Only a claim that is Final gets here from another timeline, and its numbers prove nothing.
	continues := k.generation == c.Generation && k.timeline == ep.cluster.timeline
	crossed, next := uint64(0), c.Last
	if old := ep.claimedLink(k); old != nil && continues && k.numbered && c.Numbered && c.Last <= old.dispatched {
		crossed, next = c.Last, old.dispatched
	}
	ep.releaseClaim(k, crossed)
	if k.generation != c.Generation || (key.source && !(c.Numbered && k.numbered)) {
		k.last = 0
	}
	if k.generation != c.Generation {
		k.generation = c.Generation
		k.timeline = ep.cluster.timeline
		k.moved = 0
	}
	k.run, k.numbered = c.Run, c.Numbered
	switch l := p.conn.links[c.Link]; {
	case c.Final:
		ep.bridges.dropClaim(k)
		if s := ep.subscriptions.named[k.key.subscription()]; s == nil || !s.declared {
			ep.unsubscribeClaim(k)
		}
	case key.source:
		l.bridge, l.dispatched = k, next
		ep.links.markCredit(l)
		ep.bridges.setHolder(k, l.id)
	default:
		ep.bridges.setHolder(k, uint64(p.conn.id))
	}
	ep.bridges.markClaim(k)
	if b := ep.bridges.claiming(c.Name); key.principal == command.BridgePrincipal && b.inDoubt != c.Numbered {
		b.inDoubt = c.Numbered
		ep.bridges.markBridge(b)
	}
	return k.last
}

// unsubscribeClaim deletes the subscription of a bridge that this end has forgotten.
func (ep *endpoints) unsubscribeClaim(k *bridgeClaim) {
	s := ep.subscriptions.named[k.key.subscription()]
	if s != nil && k.key.source && ep.cluster.has(command.ForgottenClaimUnsubscribes) {
		ep.subscriptions.end(s)
	}
}

// releaseClaim takes an end away from its holder. A source's deliveries are consumed up to the number crossed, and
// the others return to their places.
func (ep *endpoints) releaseClaim(k *bridgeClaim, crossed uint64) {
	l := ep.claimedLink(k)
	ep.bridges.setHolder(k, 0)
	if l == nil {
		return
	}
	if l.conn != nil && !l.ended {
		e := ep.entry.emit(l.conn, command.EffectLinkEnded)
		e.Link, e.Refusal = l.number, refusal(command.CondStolen, "this run of the bridge is over")
	}
	for l.first != 0 && ep.deliveries.records.At(l.first).order <= crossed {
		ep.dispatcher.settle(l, l.first, &command.Disposition{Outcome: command.Accepted})
		ep.entry.steps++
	}
	l.bridge = nil
	if !l.gone && l.returnRule == 0 {
		ep.endLink(l, ruleClosed)
	}
}

// parkLink ends the link of a bridge's source, and keeps its deliveries for the next run to decide.
func (ep *endpoints) parkLink(l *link) {
	ep.stopLink(l)
	ep.links.unlinkConn(l)
	ep.links.resetSettleTimer(l)
	ep.links.markLink(l)
	ep.links.dropIfDrained(l)
}

// forgetClaim releases an end without asking the other one, and deletes its record. k may be nil.
func (ep *endpoints) forgetClaim(k *bridgeClaim) {
	if k != nil {
		ep.releaseClaim(k, 0)
		ep.bridges.dropClaim(k)
	}
}

package state

import (
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/message/forward"
)

// A command's check step only reads, and leaves its findings in the plan p for the change step, which cannot fail.
// A feature level is a version of the replicated behaviour.

// operator executes the administrative commands that affect several components, such as a policy change that
// affects stored messages, or a change of permissions that ends connections.
type operator struct {
	entry         *entry
	cluster       *clusterState
	totals        *totals
	policies      *policyTable
	access        *accessControl
	clients       *clientTable
	routes        *routeTable
	bridges       *bridgeTable
	replays       *replayTable
	crontab       *crontab
	addresses     *addressTable
	subscriptions *subscriptionTable
	links         *linkTable
	store         *messageStore
	pager         *pager
	history       *historian
	backlog       *backlog
	duplicates    *duplicateTable
	admission     *admission
	jobs          *jobs
	endpoints     *endpoints
	sessions      *sessionTable
	members       *membership

	moves []move // the Move commands of the current log entry
}

// changeSubscription deletes, purges, pauses or resumes a subscription, and returns how many messages that
// removes.
func (op *operator) changeSubscription(s *subscription, action command.SubscriptionAction) (removed uint64) {
	switch action {
	case command.SubscriptionDelete:
		removed = s.waiting() + s.notDue()
		op.subscriptions.end(s)
	case command.SubscriptionPurge:
		removed = op.jobs.purge(s)
	case command.SubscriptionPause, command.SubscriptionResume:
		op.subscriptions.pauseSubscription(s, action == command.SubscriptionPause)
		op.subscriptions.requestDispatch(s)
	}
	return removed
}

// isEvents reports whether name is a topic on which nodes publish events, or a pattern of such topics.
func isEvents(name string) bool {
	return strings.HasPrefix(name, command.EventsPrefix) && validName(name[1:])
}

// HasSubscribers reports whether a message sent to that topic would reach a subscription. The topic need not
// exist, since a wildcard may match it.
func (v *View) HasSubscribers(topic string) bool {
	subscribed := func(a *address) bool { return a != nil && a.liveSubs > 0 }
	return subscribed(v.addresses.byName[topic]) ||
		(v.addresses.wildcards.count > 0 && slices.ContainsFunc(v.addresses.wildcardsOf(topic), subscribed))
}

// checkPublish checks a message that is sent through the admin API, or an event that a node publishes.
func (op *operator) checkPublish(c *command.Publish, p *plan) (refused *command.Refusal) {
	routing := command.AnyRouting
	if a := op.addresses.sentTo(c.Address); a != nil && a.name != c.Address { // no permission on a has been checked
		return refusal(command.CondNotFound, "there is no queue %+.300q", c.Address)
	}
	if isEvents(c.Address) {
		routing = command.Multicast
	}
	if p.address, refused = op.addresses.resolveTarget(0, c.Address, routing, false, len(c.Message)); refused != nil {
		return refused
	}
	// A duplicate is accepted but not stored, so no limit applies to it.
	if p.id = op.duplicates.checkAccepted(p.address, c.Address, c.Message, nil); p.id.known {
		return nil
	}
	if refused = op.admission.checkReachable(p.address, c.Address, routing, c.Message); refused != nil {
		return refused
	}
	if refused = op.totals.checkCapacity(); refused != nil {
		return refused
	}
	s := sent{message: c.Message, user: c.User}
	// when-full=hold normally stops a sender by withholding credit. An operator's send uses no credit, so a
	// full address must refuse it instead. Below feature level 3 it passes that limit.
	if refused = op.admission.checkSendLimits(p, sendTarget{name: c.Address}, routing, s,
		!op.cluster.has(command.OperatorSendIsLimited)); refused != nil {
		return refused
	}
	return op.admission.sendOverQuota(op.access.accounts.find(c.User), nil, p.address, c.Address, routing, s)
}

func (op *operator) changePublish(c *command.Publish, p *plan) command.Effect {
	if p.id.known {
		op.addresses.countSkipped(p.id, c.Address)
		return command.Effect{Existed: p.id.known}
	}
	sender := op.access.accounts.find(c.User)
	// The only address that checkPublish allows to be created is an event topic.
	a := op.addresses.findOrCreate(0, c.Address, command.Multicast, sender)
	op.admission.charge(&p.footprint)
	op.admission.storeChecked(a, sent{message: c.Message, user: c.User}, p.id, nil, sender.payer())
	if sender.quotas.SendRate != 0 {
		op.access.meterSends(sender, nil, 1)
	}
	if p.id.body == conflictBody {
		return command.Effect{Reason: forward.ReasonDuplicateID}
	}
	return command.Effect{}
}

// checkFinalize allows the feature level to rise by one, once every member that is not leaving has announced
// that it knows the new level.
func (op *operator) checkFinalize(c *command.Finalize, p *plan) checkResult {
	switch {
	case c.Level == op.cluster.level.number:
		return proceed // a repeat of an earlier Finalize
	case c.Level != op.cluster.level.number+1:
		return p.refuse(refusal(command.CondPrecondition,
			"the cluster is at feature level %d: it can be raised to %d, not to %d", op.cluster.level.number,
			op.cluster.level.number+1, c.Level))
	case len(c.Version) > command.MaxVersion:
		return p.refuse(refusal(command.CondNotAllowed, "the version name has %d bytes; the limit is %d",
			len(c.Version), command.MaxVersion))
	}
	for _, x := range op.members.memberInfos() {
		switch {
		case x.Leaving || x.Level >= c.Level:
		case x.StandsBy() && !x.Up: // if it is too old, it stops at this entry until it is upgraded
		case x.Level == 0:
			return p.refuse(refusal(command.CondPrecondition,
				"node %d (%s) has not been up since it became a member, so its version is unknown", x.ID, x.Name))
		default:
			return p.refuse(refusal(command.CondPrecondition,
				"node %d (%s) runs a version that knows feature levels up to %d: upgrade it, then finalize",
				x.ID, x.Name, x.Level))
		}
	}
	return proceed
}

// changeFinalize raises the feature level. A binary that does not know the new level stops here, before it has
// changed anything.
func (op *operator) changeFinalize(c *command.Finalize, _ *plan) {
	repeat := c.Level == op.cluster.level.number
	if !repeat {
		if err := command.CheckLevel(c.Level, c.Version); err != nil {
			op.entry.fatal = stateError(err)
			return
		}
		op.addresses.reindexRoutes(func() { op.cluster.setLevel(c.Level, c.Version) })
		op.upgradeTo(c.Level)
	}
	e := op.entry.emitReply(nil, command.EffectCluster)
	e.Request, e.Existed = c.Request, repeat
}

// changeSetTime sets the cluster's wall clock, invalidates all join tokens, and tells all live nodes.
func (op *operator) changeSetTime(c *command.SetTime, _ *plan) {
	from := op.cluster.setTime(c, op.entry.index, op.entry.record.Node)
	op.crontab.followClock()
	for _, hash := range sortedKeys(op.members.tokens) {
		op.members.spendToken(op.members.tokens[hash]) // its expiry was computed from the old clock
	}
	e := op.entry.emitReply(nil, command.EffectCluster)
	e.Request, e.Wall = c.Request, from
	for _, id := range op.members.liveNodes() {
		op.entry.effects = append(op.entry.effects, command.Effect{
			Kind: command.EffectTimeSet, Node: id, Epoch: op.members.nodes[id].epoch, Wall: c.Wall,
			Detail: command.TimeSet{Times: op.cluster.wall.sets}, Reason: c.By,
		})
	}
}

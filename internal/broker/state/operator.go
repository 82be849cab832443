package state

import (
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// operator carries out the administrative commands that reach across several parts, such as a policy change that
// sweeps addresses or a change of permissions that ends connections.
type operator struct {
	entry      *entry
	cluster    *clusterState
	totals     *totals
	policies   *policyTable
	access     *accessControl
	clients    *clientTable
	addresses  *addressTable
	links      *linkTable
	store      *messageStore
	backlog    *backlog
	duplicates *duplicateTable
	admission  *admission
	jobs       *jobs
	sessions   *sessionTable
	members    *membership

	moves []move // of this entry
}

func (op *operator) changeSubscription(s *subscription, action command.SubscriptionAction) (removed uint64) {
	switch action {
	case command.SubscriptionDelete:
		removed = s.waiting() + s.delayed
		op.addresses.endSubscription(s)
	case command.SubscriptionPurge:
		removed = op.jobs.purge(s)
	case command.SubscriptionPause, command.SubscriptionResume:
		op.addresses.pauseSubscription(s, action == command.SubscriptionPause)
		op.addresses.touch(s)
	}
	return removed
}

func (s *subscription) paused() bool { return s.pause != nil || s.address.pause != nil }

func (m *loader) pause(k *fields) error {
	a := m.of(k)
	if a == nil {
		return missing("the queue")
	}
	if len(k.b) == 0 {
		a.pause = &pause{object{stored: true}, a.inc, 0}
		return nil
	}
	s := m.addresses.subscriptionByID[k.be64()]
	if s == nil || s.address != a {
		return missing("the subscription")
	}
	s.pause = &pause{object{stored: true}, a.inc, s.id}
	return nil
}

// isEvents says that a name is that of a topic on which nodes tell what happens, or of several.
func isEvents(name string) bool {
	return strings.HasPrefix(name, command.EventsPrefix) && validName(name[1:])
}

// Heard says that somebody subscribes to a topic, there or not.
func (m *Machine) Heard(topic string) bool {
	heard := func(a *address) bool { return a != nil && a.living > 0 }
	return heard(m.addresses.byName[topic]) ||
		len(m.addresses.wildcards.all) > 0 && slices.ContainsFunc(m.addresses.wildcardsOf(topic), heard)
}

func (op *operator) checkPublish(c *command.Publish, p *plan) (no *command.Refusal) {
	routing := command.AnyRouting
	if isEvents(c.Address) {
		routing = command.Multicast
	}
	if p.address, no = op.addresses.target(0, c.Address, routing, false, len(c.Message)); no != nil {
		return no
	}
	if p.id = op.duplicates.checkID(p.address, c.Address, c.Message); p.id.known {
		return nil
	}
	if no = op.totals.noRoom(); no != nil {
		return no
	}
	// An operator's send needs no credit, so when-full=hold cannot stop it. Before level 3 it passed that limit.
	if no = op.admission.overflow(p.address, c.Address, routing, c.Message, !op.cluster.uniformAdmission()); no != nil {
		return no
	}
	return op.admission.sendOverQuota(op.access.accounts.find(c.User), p.address, c.Address, routing, c.Message)
}

func (op *operator) changePublish(c *command.Publish, p *plan) {
	if p.id.known {
		op.totals.counters.Duplicates++
		return
	}
	sender := op.access.accounts.find(c.User)
	if a := op.addresses.relayed(0, c.Address, command.Multicast, sender); op.admission.storeSend(a, c.Message, nil,
		sender.payer()) {
		op.duplicates.rememberID(a, p.id)
	}
	if sender.quotas.SendRate != 0 {
		op.access.meterSends(sender, nil, 1)
	}
}

func (op *operator) checkFinalize(c *command.Finalize, p *plan) checkResult {
	switch {
	case c.Level == op.cluster.level.number:
		return proceed // said again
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

// changeFinalize raises the level. A binary that doesn't know the new one stops here,
// before it has changed anything.
func (op *operator) changeFinalize(c *command.Finalize) {
	repeat := c.Level == op.cluster.level.number
	if !repeat {
		if err := command.CheckLevel(c.Level, c.Version); err != nil {
			op.entry.fatal = stored(err)
			return
		}
		op.cluster.setLevel(c.Level, c.Version)
		if c.Level == levelAccess {
			op.access.keepRights()
		}
		if c.Level == command.Level3 {
			op.newRules() // policies apply to other addresses from here on
			op.jobs.sweepAll()
		}
	}
	e := op.entry.emitReply(nil, command.EffectCluster)
	e.Request, e.Existed = c.Request, repeat
}

func (op *operator) changeSetTime(c *command.SetTime) {
	from := op.cluster.setTime(c, op.entry.index, op.entry.record.Node)
	for _, hash := range sortedKeys(op.members.tokens) {
		op.members.spendToken(op.members.tokens[hash]) // whose end was said in the former time
	}
	e := op.entry.emitReply(nil, command.EffectCluster)
	e.Request, e.Civil = c.Request, from
	for _, id := range op.members.liveNodes() {
		op.entry.effects = append(op.entry.effects, command.Effect{
			Kind: command.EffectTimeSet, Node: id, Epoch: op.members.nodes[id].epoch, Civil: c.Civil,
			Number: op.cluster.civil.sets, Reason: c.By,
		})
	}
}

package state

import (
	"fmt"
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// operatorCommands generates the commands about addresses, policies, routes and users for TestChaos.
var operatorCommands = []generator{
	weighted(6, func(c *chaos, p *peer) *command.QueueCreate {
		name := c.target()
		return &command.QueueCreate{
			Conn: pick(c, 0, p.id), Name: name, Routing: c.routing(name), User: c.caller(), Disposal: c.disposal(),
		}
	}),
	weighted(3, func(c *chaos, p *peer) *command.QueueDelete {
		conn, name := pick(c, 0, p.id), c.queue()
		return &command.QueueDelete{Conn: conn, Name: name, Allowed: c.allowance(name)}
	}),
	weighted(10, func(c *chaos, p *peer) *command.QueuePurge {
		conn, name := pick(c, 0, p.id), c.queueOrHistory()
		return &command.QueuePurge{Conn: conn, Name: name, Allowed: c.allowance(name)}
	}),
	weighted(3, func(c *chaos, _ *peer) *command.QueuePause {
		return &command.QueuePause{Name: c.queue(), Paused: c.chance(30)}
	}),
	weighted(4, func(c *chaos, _ *peer) *command.SubscriptionCreate {
		s := &command.SubscriptionCreate{
			Topic: c.queue(), User: c.user(), Container: pick(c, "", "x"), Name: pick(c, "n0", "made"), Shared: c.chance(60),
		}
		s.Filter, s.FilterText = c.selector()
		return s
	}),
	weighted(8, func(c *chaos, _ *peer) *command.SubscriptionChange {
		topic, id := c.subscriptionID()
		action := command.SubscriptionAction(c.n(5))
		return &command.SubscriptionChange{Topic: topic, ID: id, Action: action, Allowed: c.allowance(topic)}
	}),
	weighted(4, func(c *chaos, _ *peer) *command.SubscriptionTransfer {
		topic, id := c.subscriptionID()
		return &command.SubscriptionTransfer{Topic: topic, ID: id, User: c.user()}
	}),
	weighted(5, func(c *chaos, _ *peer) *command.Publish {
		return &command.Publish{Address: pick(c, c.queue(), c.queue(), "$events.a"), Message: c.message(), User: c.caller()}
	}),
	weighted(15, (*chaos).someMove),
	weighted(6, (*chaos).backoffEnd),
	weighted(5, (*chaos).replayBegin),
	weighted(12, (*chaos).replayStep),
	weighted(2, func(c *chaos, _ *peer) *command.DuplicatesClear { return &command.DuplicatesClear{Address: c.queue()} }),
	weighted(25, (*chaos).policyPut),
	weighted(4, func(c *chaos, _ *peer) *command.PolicyDelete {
		pattern := c.pattern()
		return &command.PolicyDelete{Pattern: pattern, Expects: c.expectation(c.m.policies.fingerprint(pattern))}
	}),
	weighted(4, func(c *chaos, _ *peer) *command.SchedulePut {
		name, owner := pick(c, "s0", "s1"), onlyIf(c.chance(30), c.user())
		return &command.SchedulePut{
			Schedule: command.Schedule{Name: name, To: c.target(), Cron: pick(c, "a", "b"), Owner: owner},
			OnlyNew:  c.chance(10), By: onlyIf(c.chance(50), owner), Expects: c.expectation(c.m.crontab.fingerprint(name)),
		}
	}),
	weighted(4, func(c *chaos, _ *peer) *command.ScheduleChange {
		name := pick(c, "s0", "s1")
		return &command.ScheduleChange{
			Name: name, Action: command.ScheduleAction(c.n(5)), By: c.caller(), Message: c.message(),
			Expects: c.expectation(c.m.crontab.fingerprint(name)),
		}
	}),
	weighted(8, func(c *chaos, _ *peer) *command.ScheduleAdvance {
		s, _ := c.m.Schedule(pick(c, "s0", "s1"))
		now := c.m.cluster.wall.now
		return &command.ScheduleAdvance{
			Name: s.Name, Revision: s.Revision, Message: c.message(), Failure: onlyIf(c.chance(10), "no zone"),
			Progress: command.ScheduleProgress{Through: now, Next: now + int64(c.n(3000)), Unsent: s.Unsent + 1, Due: now},
		}
	}),
	weighted(10, (*chaos).routePut),
	weighted(2, func(c *chaos, _ *peer) *command.RouteDelete {
		route := pick(c, c.m.routes.definitions()...)
		return &command.RouteDelete{Name: route.Name, By: pick(c, route.Owner, c.caller())}
	}),

	weighted(1, func(c *chaos, _ *peer) *command.UserPut {
		put := &command.UserPut{
			Name: onlyIf(c.chance(95), c.user()), Rule: command.UserRule(1 + c.n(2)), Seed: [32]byte{byte(c.n(4))},
		}
		put.Keys = command.ScramKeys{Iterations: pick[uint32](c, 0, 1, 50_000), Salt: [16]byte{byte(c.n(4))}}
		return put
	}),
	weighted(1, func(c *chaos, _ *peer) *command.UserDelete { return &command.UserDelete{Name: c.user()} }),
	weighted(5, (*chaos).accessPut),
	weighted(1, func(c *chaos, _ *peer) *command.ExternalUserPut {
		return &command.ExternalUserPut{Name: "ldap:anna", AsOf: c.wall - c.millis(), Roles: onlyIf(c.chance(80), c.roles())}
	}),
	weighted(2, func(c *chaos, p *peer) *command.ConnClose {
		return &command.ConnClose{Target: p.id, ByGateway: c.chance(30)}
	}),
	weighted(2, func(c *chaos, _ *peer) *command.LeftoversRemove {
		return &command.LeftoversRemove{User: c.user(), IdleMillis: pick[uint64](c, 0, 1000)}
	}),
}

func (c *chaos) caller() string { return onlyIf(c.chance(40), c.user()) }

// hasGuard reports whether a command is to depend on what its operator has read.
func (c *chaos) hasGuard() bool { return c.m.cluster.level.number >= command.Level11 && c.chance(20) }

func (c *chaos) allowance(name string) command.Allowance {
	if !c.hasGuard() {
		return command.Allowance{}
	}
	var present command.Fingerprint
	if a := c.m.addresses.readable(name); a != nil {
		present = a.mark()
	}
	return command.AtMost(pick[uint64](c, 0, 3, 1000), pick(c, 0, present, present, command.MarkOf()))
}

// expectation returns no fingerprint, the present one, or one that may be stale.
func (c *chaos) expectation(present command.Fingerprint) command.Fingerprint {
	if !c.hasGuard() {
		return 0
	}
	return pick(c, present, present, command.Undefined, command.PolicyFingerprint(nil))
}

func (c *chaos) queueOrHistory() string {
	if c.trait("erasures", 10) {
		return command.HistoryName(c.queue())
	}
	return c.queue()
}

// purgeAll starts so many jobs that the last ones wait for several entries.
func (c *chaos) purgeAll() (purges []command.Command) {
	for _, name := range sortedKeys(c.m.addresses.byName) {
		purges = append(purges, &command.QueuePurge{Name: name})
	}
	return purges
}

func (c *chaos) someMove(*peer) *command.Move {
	to := onlyIf(c.chance(70), c.queue())
	move := c.move(c.queueOrHistory(), to, c.chance(30), func() bool { return c.chance(70) })
	move.User, move.Consumes = c.caller(), to == "" && c.chance(30)
	if c.trait("moves to subscriptions", 20) {
		move.To, move.Subscription = c.subscriptionID()
	}
	if move.Keep && c.hasGuard() {
		move.Key = pick(c, "k0", "k1")
	}
	if move.Body = c.correction(); move.Body != nil {
		move.Positions = move.Positions[:min(1, len(move.Positions))]
	}
	return move
}

func (c *chaos) correction() []byte {
	isKnown := command.LevelOf(&command.Move{Body: []byte{0}}) <= c.m.cluster.level.number
	return onlyIf(isKnown && c.chance(30), []byte("corrected message"))
}

func (c *chaos) backoffEnd(*peer) *command.BackoffEnd {
	end := &command.BackoffEnd{Address: c.queue(), DeadLetter: c.chance(40), Positions: []uint64{uint64(c.n(9))}}
	for _, name := range sortedKeys(c.m.addresses.byName) {
		if place := pick(c, c.m.Retries(name).Places(RetryPlace{}, 9)...); place.Position != 0 {
			end.Address = name
			end.Subscription = place.Subscription
			end.Positions[0] = place.Position
		}
	}
	if end.Body = c.correction(); end.Body != nil {
		end.User = c.user()
	}
	return end
}

func (c *chaos) replayBegin(*peer) *command.ReplayBegin {
	r := command.Replay{
		Source: c.queue(), Name: fmt.Sprint(c.n(20)), End: pick[uint64](c, 5, 1<<40), To: c.queue(), NewWork: c.chance(50),
	}
	if h := c.m.addresses.readable(command.HistoryName(r.Source)); h != nil {
		r.History = h.inc
	}
	if c.chance(40) {
		r.To, r.ToSubscription = c.subscriptionID()
	}
	return &command.ReplayBegin{Replay: r, Latest: onlyIf[uint64](c.chance(90), 1<<62)}
}

func (c *chaos) replayStep(*peer) *command.ReplayStep {
	step := &command.ReplayStep{Source: c.queue(), User: c.caller()}
	all := c.m.Replays(step.Source)
	step.ID = pick(c, all[max(0, len(all)-2):]...).ID
	records, _, _, _, _ := c.m.Browse(nil, command.HistoryName(step.Source), 0, 0, 1+c.n(30), nil)
	for _, record := range records {
		step.Positions = append(step.Positions, record.Position)
	}
	return step
}

func (c *chaos) policyPut(*peer) *command.PolicyPut {
	put := &command.PolicyPut{Pattern: c.pattern()}
	ofSubscription := c.trait("policies of subscriptions", 20)
	if ofSubscription {
		put.Pattern += "::" + pick(c, "n", "n0", "n1")
	}
	put.Expects = c.expectation(c.m.policies.fingerprint(put.Pattern))
	for _, info := range command.Settings {
		if ofSubscription && !slices.Contains(command.SubscriptionSettings, info.Setting) && c.chance(98) {
			continue
		}
		alone := &command.PolicyPut{Values: []command.PolicyValue{{Setting: info.Setting}}}
		if command.LevelOf(alone) <= c.m.cluster.level.number && c.trait(info.Name, 25) {
			put.Values = append(put.Values, c.policyValue(info))
		}
	}
	return put
}

func (c *chaos) routeName() string { return pick(c, "r0", "r1", "r2", "r3") }

func (c *chaos) routePut(*peer) *command.RoutePut {
	owner := onlyIf(c.trait("route owners", 30), c.user())
	put := &command.RoutePut{
		Route:   command.Route{Name: c.routeName(), From: c.queue(), To: c.target(), Copy: c.chance(60), Owner: owner},
		OnlyNew: c.chance(10), By: owner, Replaces: onlyIf(c.chance(10), c.routeName()),
	}
	put.Filter, put.Route.Selector = c.selector()
	put.Expects = c.expectation(c.m.routes.fingerprint(put.Route.Name))
	return put
}

func (c *chaos) accessPut(*peer) *command.AccessPut {
	subject := pick(c, command.Subject{Name: c.user()}, command.Subject{Role: true, Name: "alice"})
	put := grantTo(subject, c.pattern(), pick(c, command.AllPerms, command.Permission(c.n(130))))
	put.Delete = c.chance(15)
	if !subject.Role && c.chance(50) {
		put.Access.Roles = c.roles()
		put.Access.Limits.Connections = uint32(c.n(9))
		put.Access.Tokens = []command.APIToken{{Name: "t", Expires: 5}}
	}
	if !subject.Role && c.chance(60) {
		put.Access.Limits.Quotas = command.Quotas{
			Queues: uint32(c.n(40)), StoredBytes: pick[uint64](c, 0, 200, 2000, 1<<30), SendRate: uint32(c.n(3)),
		}
	}
	return put
}

// bridgeCommands generates the commands of bridges for TestChaos.
var bridgeCommands = []generator{
	weighted(4, (*chaos).bridgePut),
	weighted(6, (*chaos).bridgeClaim),
	weighted(3, func(c *chaos, _ *peer) *command.BridgeChange {
		change := &command.BridgeChange{Name: c.someBridge().Name, Action: command.BridgeAction(c.n(7))}
		if change.Action == command.BridgeRelease {
			change.Name = pick(c, sortedClaims(c.m.bridges.claims)...).name
		}
		return change
	}),
	weighted(2, func(c *chaos, _ *peer) *command.BridgeReport {
		b := c.someBridge()
		report := &command.BridgeReport{
			Name: b.Name, Revision: b.revision, Run: c.index, State: command.BridgeState(c.n(10)), Error: pick(c, "", "down"),
		}
		if c.chance(50) {
			report.Peer.Kind = pick(c, command.PeerForeign, command.PeerOncemQ)
			report.Attempt = command.AttemptKind(c.n(3))
		}
		return report
	}),
}

// remoteBridge is the name under which another cluster's bridge claims its ends.
const remoteBridge = "far@1"

// someBridge returns one of the cluster's bridges, or an empty one.
func (c *chaos) someBridge() *bridge {
	if b := c.m.bridges.byName[pick(c, "b0", "b1")]; b != nil {
		return b
	}
	return &bridge{}
}

func (c *chaos) bridgePut(*peer) *command.BridgePut {
	end := func() command.BridgeEnd {
		return command.BridgeEnd{Address: c.queue(), Hosts: onlyIf(c.chance(40), []string{"other:5672"})}
	}
	put := &command.BridgePut{OnlyNew: c.chance(20), Bridge: command.Bridge{
		Name: pick(c, "b0", "b1"), From: end(), To: end(), SkipRoutes: c.chance(20), Subscription: onlyIf(c.chance(15), "n0"),
	}}
	put.Filter, put.Bridge.Selector = c.selector()
	return put
}

// bridgeClaim claims an end for this cluster's bridge if the connection belongs to one, and otherwise for a remote one.
func (c *chaos) bridgeClaim(p *peer) *command.BridgeClaim {
	claim := &command.BridgeClaim{
		Conn: p.id, Link: pick(c, 0, c.link(p)), Name: remoteBridge, Generation: 1 + c.index/100, Run: c.index,
		Numbered: c.chance(70), Last: uint64(pick(c, 0, c.n(6))), Final: c.chance(10),
		Key: command.BridgeKey{byte(c.n(2))}, Cluster: onlyIf(c.chance(20), c.m.cluster.id),
	}
	if b := c.m.bridges.claiming(c.conn(p).identity.container); b != nil {
		claim.Name, claim.Generation = b.claimName, b.generation
	}
	return claim
}

// attachAsBridge makes o the consumer of a bridge's source.
func (c *chaos) attachAsBridge(o *command.LinkOpen, p *peer) {
	o.Bridge = c.bridgeClaim(p)
	o.Bridge.Link = o.Link
	o.Session, o.Disposal = command.SessionID{}, command.Disposal{}
	o.Subscription = command.Subscription{Name: claimKey{name: o.Bridge.Name}.subscription().name, Durable: true}
}

// clusterCommands generates the commands about nodes, members, levels and clocks for TestChaos.
var clusterCommands = []generator{
	weighted(5, func(*chaos, *peer) *command.Tick { return &command.Tick{} }),
	weighted(1, func(c *chaos, _ *peer) *command.ClusterInit {
		return &command.ClusterInit{
			Cluster: [16]byte{byte(7 + c.n(2))}, Timeline: c.m.cluster.timeline + uint16(c.n(2)),
			Voters: []command.NodeID{1, 2, 3}, Level: c.m.cluster.level.number, Version: "v0",
		}
	}),
	weighted(2, func(c *chaos, _ *peer) *command.NodeUp {
		return &command.NodeUp{
			Node: pick(c, c.node(), c.laterMember()), Nonce: [16]byte{1: byte(1 + c.n(9))},
			Announcement: command.Announcement{Level: command.Level},
		}
	}),
	weighted(2, func(c *chaos, _ *peer) *command.NodeDown {
		node := c.node()
		return &command.NodeDown{Node: node, Epoch: c.epochs[node]}
	}),
	weighted(3, func(c *chaos, _ *peer) *command.NodeRoom {
		return &command.NodeRoom{
			Node: pick(c, 1, 1, c.node(), 4), Disk: command.Capacity(max(0, c.n(10)-7)), Tight: c.chance(25),
			Memory:    pick(c, 0, 1<<30, 30_000, c.m.meter.memoryUsed()+2000, 2*c.m.meter.memoryUsed()),
			CopyLimit: pick(c, 0, 0, 1, c.m.totals.copied+1000, c.m.totals.copied+copyReserve+1000),
		}
	}),
	weighted(2, func(c *chaos, _ *peer) *command.Digest {
		return &command.Digest{Node: c.node(), Index: c.index / 128 * 128, Sum: uint64(c.n(3))}
	}),
	weighted(3, func(c *chaos, _ *peer) *command.TokenPut {
		return &command.TokenPut{
			Hash: [32]byte{byte(c.n(3))}, Expires: c.wall + pick[int64](c, -1, 5000, hour, hour),
			Replace: pick(c, 0, 0, c.laterMember()), Site: pick(c, "", "", "standby"),
		}
	}),
	weighted(3, func(c *chaos, _ *peer) *command.MemberAdd {
		return &command.MemberAdd{
			Token: [32]byte{byte(c.n(3))}, Key: [32]byte{byte(c.n(3))}, Name: pick(c, "", "d", "e"),
			Addresses: command.Addresses{Peer: "peer"},
		}
	}),
	weighted(2, func(c *chaos, _ *peer) *command.MemberRemove {
		return &command.MemberRemove{Nodes: []command.NodeID{c.laterMember()}}
	}),
	weighted(3, func(c *chaos, _ *peer) *command.MemberGone { return &command.MemberGone{Node: c.laterMember()} }),
	weighted(1, func(c *chaos, _ *peer) *command.Switchover {
		return &command.Switchover{Site: pick(c, command.MainSite, "standby")}
	}),
	weighted(2, func(c *chaos, _ *peer) *command.Finalize {
		return &command.Finalize{Level: c.m.cluster.level.number + uint32(c.n(3)), Version: "v9"}
	}),
	weighted(1, func(c *chaos, _ *peer) *command.SetTime {
		return &command.SetTime{Wall: c.wall + int64(c.n(200)-150)*pick[int64](c, 20, hour), By: "chaos"}
	}),
	weighted(1, func(c *chaos, _ *peer) *command.BackupRecord { return backupOf(c.testBroker, c.millis()) }),
}

// laterMember returns the ID of a node that may have joined. Nodes 1 to 3 stay, because the connections use them.
func (c *chaos) laterMember() command.NodeID { return max(4, c.m.LastNode()-command.NodeID(c.n(2))) }

// changeMembers takes a member one step on its way in or out, which has too many steps to be found by chance.
func (c *chaos) changeMembers() {
	switch id := c.laterMember(); {
	case c.m.members.byID[id] == nil:
		add := joining(byte(c.index))
		c.propose(c.recordOf(1, &command.TokenPut{Hash: add.Token, Expires: c.wall + hour}, add))
	case c.chance(40):
		c.propose(c.recordOf(1, &command.MemberRemove{Nodes: []command.NodeID{id}}))
	}
	cfg := Configuration{Voters: []command.NodeID{1, 2, 3}, AutoLeave: c.chance(20)}
	for _, m := range c.m.Members() {
		if m.ID > 3 && c.chance(60) {
			cfg.Learners = append(cfg.Learners, m.ID)
		}
	}
	c.configure(cfg)
}

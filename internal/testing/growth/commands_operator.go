package growth

import (
	"github.com/oncemq/oncemq/internal/broker/command"
)

// stocked returns a new queue with a message.
func (b *broker) stocked() string {
	name := b.newQueue()
	b.must(b.send(name, withID("first")))
	return name
}

// newReplay returns the command that begins a replay from a new history with one record.
func (b *broker) newReplay() *command.ReplayBegin {
	name := b.name("kept")
	b.addRecord(name)
	h := b.Machine.History(name)
	return &command.ReplayBegin{Replay: command.Replay{Source: name, History: h.Incarnation, End: h.Next, To: queue}}
}

func addressCommands() []operation {
	return []operation{
		entry("QueueCreate", 0, func(b *broker) command.Command { return &command.QueueCreate{Name: b.name("new")} }),
		entry("QueueDelete", 0, func(b *broker) command.Command { return &command.QueueDelete{Name: b.stocked()} }),
		entry("QueuePurge", 0, func(b *broker) command.Command { return &command.QueuePurge{Name: b.stocked()} }),
		entry("QueuePause", 0, func(b *broker) command.Command {
			return &command.QueuePause{Name: b.stocked(), Paused: true}
		}),
		entry("DuplicatesClear", 0, func(b *broker) command.Command {
			return &command.DuplicatesClear{Address: b.stocked()}
		}),
		entry("Move", 0, func(b *broker) command.Command {
			from, _ := b.Machine.Queue(b.stocked())
			return &command.Move{From: from.Name, Incarnation: from.Incarnation, To: queue, Positions: []uint64{1}}
		}),
		entry("QueueDelete that adds a record", 0, func(b *broker) command.Command {
			b.must(b.send(keptQueue, plain()))
			return &command.QueueDelete{Name: keptQueue}
		}),
		entry("Move that erases a record", 0, func(b *broker) command.Command {
			b.addRecord(keptQueue)
			h := b.Machine.History(keptQueue)
			return &command.Move{From: command.HistoryName(h.Name), Incarnation: h.Incarnation, Positions: []uint64{h.First}}
		}),
		// Every change of a policy visits the relays: see settingCommands.
		entry("PolicyPut that shrinks a history", relays, func(b *broker) command.Command {
			name := b.name("kept")
			b.addRecord(name)
			return keep(name, 1)
		}),
		entry("BackoffEnd", 0, func(b *broker) command.Command {
			name := b.newQueue()
			link := b.consume(b.linkOpen(name))
			ref := b.receive(name, plain())
			b.retryInAnHour(link, ref)
			return &command.BackoffEnd{Address: name, Positions: []uint64{ref.Message}}
		}),
		entry("BackoffEnd in a serial queue", 0, func(b *broker) command.Command {
			return &command.BackoffEnd{Address: serialQueue, Positions: []uint64{b.addWaitingGroup()}}
		}),
		entry("ReplayBegin", 0, func(b *broker) command.Command { return b.newReplay() }),
		entry("ReplayStep", 0, func(b *broker) command.Command {
			begin := b.newReplay()
			b.must(begin)
			r := b.Machine.Replays(begin.Replay.Source)[0]
			return &command.ReplayStep{Source: r.Source, ID: r.ID, Positions: []uint64{1}}
		}),
		entry("SubscriptionCreate", 0, func(b *broker) command.Command {
			return &command.SubscriptionCreate{Topic: crowdedTopic, User: user, Name: b.name("subscription"), Shared: true}
		}),
		entry("SubscriptionChange", 0, func(b *broker) command.Command {
			query := &command.SubscriptionQuery{Requester: b.requester(), SubscriptionName: b.subscribe(crowdedTopic)}
			id := detail[command.SubscriptionInfo](b, b.must(query)).ID
			return &command.SubscriptionChange{Topic: crowdedTopic, ID: id, Action: command.SubscriptionPurge}
		}),
		entry("SubscriptionTransfer", 0, func(b *broker) command.Command {
			query := &command.SubscriptionQuery{Requester: b.requester(), SubscriptionName: b.subscribe(crowdedTopic)}
			id := detail[command.SubscriptionInfo](b, b.must(query)).ID
			return &command.SubscriptionTransfer{Topic: crowdedTopic, ID: id, User: command.Anonymous}
		}),
	}
}

// settingCommands returns the changes of settings. That of a policy or a route tells the relays, because their next
// message may go to an address that now holds its senders back.
func settingCommands() []operation {
	return []operation{
		entry("PolicyPut", relays, func(b *broker) command.Command { return limit(b.newQueue()) }),
		entry("PolicyPut with a wildcard", relays, func(b *broker) command.Command { return limit(b.newQueue() + ".#") }),
		entry("PolicyDelete", relays, func(b *broker) command.Command {
			put := limit(b.newQueue())
			b.must(put)
			return &command.PolicyDelete{Pattern: put.Pattern}
		}),
		entry("UserPut", 0, func(b *broker) command.Command {
			return &command.UserPut{Rule: command.UserNew, Name: b.name("user")}
		}),
		entry("UserDelete", 0, func(b *broker) command.Command { return &command.UserDelete{Name: b.connectedUser()} }),
		entry("AccessPut", 0, func(b *broker) command.Command {
			return putAccess(command.Subject{Name: b.connectedUser()}, grantOn(queue))
		}),
		entry("AccessPut of a role", 0, func(b *broker) command.Command {
			role, name := command.Subject{Role: true, Name: b.name("role")}, b.name("user")
			b.must(putAccess(role, command.Access{}))
			b.addUser(name, role.Name)
			b.connect(name)
			return putAccess(role, grantOn(queue))
		}),
		entry("ExternalUserPut", 0, func(b *broker) command.Command {
			return &command.ExternalUserPut{Name: b.name("ldap:user"), AsOf: b.Now, Roles: []string{command.RoleClient}}
		}),
		entry("RoutePut", relays, func(b *broker) command.Command { return b.routePut() }),
		entry("RouteDelete", relays, func(b *broker) command.Command {
			put := b.routePut()
			b.must(put)
			return &command.RouteDelete{Name: put.Route.Name}
		}),
		entry("SchedulePut", 0, func(b *broker) command.Command {
			b.must(&command.QueueCreate{Name: scheduleQueue})
			return b.schedulePut()
		}),
		entry("ScheduleChange", 0, func(b *broker) command.Command { return &command.ScheduleChange{Name: b.newSchedule()} }),
		entry("ScheduleAdvance", 0, func(b *broker) command.Command { return b.advance(b.newSchedule(), plain()) }),
		entry("BridgePut", 0, func(b *broker) command.Command { return b.bridgePut() }),
		entry("BridgePut with local ends", 0, func(b *broker) command.Command { return b.localBridgePut() }),
		entry("BridgeChange", 0, func(b *broker) command.Command {
			return &command.BridgeChange{Name: b.newBridge(), Action: command.BridgePause}
		}),
		entry("BridgeReport", 0, func(b *broker) command.Command {
			report := &command.BridgeReport{Name: b.newBridge(), Run: 1, State: command.BridgeRunning}
			for _, bridge := range b.Machine.Bridges(b.Now) {
				if bridge.Name == report.Name {
					report.Revision = bridge.Revision
				}
			}
			return report
		}),
	}
}

// connectedUser returns a new user who has a connection.
func (b *broker) connectedUser() string {
	name := b.name("user")
	b.addUser(name, command.RoleClient)
	b.connect(name)
	return name
}

func (b *broker) newBridge() string {
	put := b.bridgePut()
	b.must(put)
	return put.Bridge.Name
}

func clusterCommands() []operation {
	return []operation{
		entry("Tick", 0, func(*broker) command.Command { return &command.Tick{} }),
		entry("TokenPut", 0, func(b *broker) command.Command { return b.tokenPut() }),
		entry("MemberAdd", 0, func(b *broker) command.Command { return b.memberAdd() }),
		entry("MemberRemove", 0, func(b *broker) command.Command {
			return &command.MemberRemove{Nodes: []command.NodeID{b.newMember()}}
		}),
		entry("MemberGone", 0, func(b *broker) command.Command {
			id := b.newMember()
			b.must(&command.MemberRemove{Nodes: []command.NodeID{id}})
			return &command.MemberGone{Node: id}
		}),
		entry("NodeUp", 0, func(b *broker) command.Command { return b.nodeUp() }),
		entry("NodeDown", 0, func(b *broker) command.Command {
			up := b.nodeUp()
			b.must(up)
			epoch, _ := b.Machine.Epoch(up.Node)
			b.check(epoch != 0, "the node is not up")
			return &command.NodeDown{Node: up.Node, Epoch: epoch}
		}),
		entry("NodeRoom", 0, func(b *broker) command.Command { return &command.NodeRoom{Node: 1, Memory: 1<<40 + b.next()} }),
		entry("Digest", 0, func(b *broker) command.Command { return &command.Digest{Node: 1, Index: b.next(), Sum: 1} }),
		entry("SetTime", schedules, func(b *broker) command.Command { return &command.SetTime{Wall: b.Now} }),
		entry("BackupRecord", 0, func(b *broker) command.Command {
			id, timeline, _ := b.Machine.Cluster()
			return &command.BackupRecord{Cluster: id, Timeline: uint64(timeline), Created: b.Now}
		}),
		entry("Switchover", 0, func(*broker) command.Command { return &command.Switchover{Site: command.MainSite} }),
		// A restore and an upgrade convert the whole state, so these two only repeat what has happened already.
		entry("ClusterInit", 0, func(*broker) command.Command {
			return &command.ClusterInit{Cluster: [16]byte{1}, Timeline: 1, Voters: []command.NodeID{1}, Level: command.Level}
		}),
		entry("Finalize", 0, func(*broker) command.Command { return &command.Finalize{Level: command.Level} }),
	}
}

func (b *broker) hash() (hash [32]byte) {
	nonce := b.nonce()
	copy(hash[:], nonce[:])
	return hash
}

func (b *broker) tokenPut() *command.TokenPut {
	return &command.TokenPut{Hash: b.hash(), Expires: b.Now + 60_000}
}

// memberAdd removes all members but the first, and returns a command that adds one.
func (b *broker) memberAdd() *command.MemberAdd {
	for _, m := range b.Machine.Members()[1:] {
		b.must(&command.MemberRemove{Nodes: []command.NodeID{m.ID}})
		b.must(&command.MemberGone{Node: m.ID})
	}
	token := b.tokenPut()
	b.must(token)
	return &command.MemberAdd{Token: token.Hash, Key: b.hash(), Addresses: command.Addresses{Peer: "peer.invalid:1"}}
}

func (b *broker) newMember() command.NodeID {
	b.must(b.memberAdd())
	return b.Machine.Members()[1].ID
}

func (b *broker) nodeUp() *command.NodeUp {
	return &command.NodeUp{Node: b.newMember(), Nonce: b.nonce(), Announcement: command.Announcement{Level: command.Level}}
}

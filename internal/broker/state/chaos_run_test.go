package state

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/cespare/xxhash/v2"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// chaos turns bytes from a fuzzer or a seeded generator into entries of well-formed but arbitrary commands. It takes
// IDs from small sets and from the state, so that the commands interact.
//
// The first eight bytes select a subset of the commands, settings, addresses and traits. If every run had all of them,
// deletions would keep each backlog short, and two rare features would never meet.
type chaos struct {
	*testBroker
	bytes []byte

	subset uint64      // selects everything in this block
	mix    []generator // each as often as its weight in this run
	names  []string    // of addresses
	deep   bool        // messages come and go by the hundred
	// finalizeAt is the number of unused bytes at which the cluster goes to the newest feature level.
	finalizeAt int
	// checkEvery is the mean number of steps between the costly checks. If it is 0, no replica is compared at all.
	checkEvery int
	// checks chooses when to check and to reload. It is separate, so that more checks do not change the commands.
	checks *rand.Rand

	conns    []*peer
	sessions []command.SessionID
	refs     []command.Unsettled // the latest deliveries
	sent     int
	parts    uint64
	cutShort bool // by a knownFault
}

// generator creates commands of one kind.
type generator struct {
	kind   command.Kind
	weight int
	create func(*chaos, *peer) command.Command
}

var generators = slices.Concat(clientCommands, operatorCommands, bridgeCommands, clusterCommands)

// essential is the weight from which no run leaves a command out, because few messages would move without it.
const essential = 60

func weighted[T any, C pointerTo[T]](weight int, create func(*chaos, *peer) C) generator {
	return generator{C(new(T)).Header().Kind, weight, func(c *chaos, p *peer) command.Command { return create(c, p) }}
}

// newChaos starts a run. If rec is not nil, it records the run at the newest feature level, and compares no replica.
func newChaos(t testing.TB, data []byte, rec *recording) *chaos {
	head := min(len(data), 8)
	c := &chaos{subset: xxhash.Sum64(data[:head]), bytes: data[head:]}
	r := rand.New(rand.NewPCG(c.subset, 0))
	c.checks = r
	for _, g := range generators {
		factor := c.factor(g.kind.Name())
		if g.weight >= essential {
			factor = max(factor, 1)
		}
		c.mix = append(c.mix, slices.Repeat([]generator{g}, g.weight*factor)...)
	}
	for range 4 { // so that even a rare command is frequent in some runs
		c.mix = append(c.mix, slices.Repeat([]generator{anyOf(r, generators...)}, essential/2)...)
	}
	for range anyOf(r, 1, 2, 3, 4, 8, 20) {
		c.names = append(c.names, anyOf(r, chaosNames...))
	}
	c.names = append(c.names, anyOf(r, "a", "t"))
	c.deep = r.IntN(16) == 0
	c.checkEvery = 80
	level := anyOf(r, command.Level, command.Level, command.Level, command.ReleasedLevel, 1+r.Uint32N(command.Level))
	if rec != nil {
		level, c.checkEvery = command.Level, 0
	}
	c.finalizeAt = r.IntN(len(c.bytes) + 1)
	c.testBroker = bootstrapBroker(t, level, rec)
	c.noTwin = true
	c.lowerLimits(r)
	if c.factor("users") > 1 {
		c.ensureUser("alice")
		c.ensureUser("bob")
	}
	return c
}

// lowerLimits lets a few messages do what takes thousands in a real node, such as a job that spans several entries.
func (c *chaos) lowerLimits(r *rand.Rand) {
	switch en := c.m.entry; {
	case r.IntN(3) == 0:
	case c.deep:
		en.maxSteps, en.minSteps = 150+r.IntN(7)*100, 100
	default:
		en.maxSteps, en.minSteps = anyOf(r, 6, 6, 20), 4
	}
	for _, limit := range []*int{&c.m.backlog.maxGroups, &c.m.senders.maxLost, &c.m.duplicates.maxWindows} {
		*limit = anyOf(r, *limit, *limit, 2)
	}
	c.m.backlog.busyMessages = anyOf(r, 1, 2, 4)
	if !c.m.cluster.has(command.WokenLinksStayReady) {
		c.m.backlog.maxGroups = maxGroups // forgetting a group has a known fault
	}
}

// factor returns how much this run uses the thing with that name: not at all, as usual, or three times as much.
func (c *chaos) factor(name string) int {
	return [...]int{0, 0, 1, 1, 3}[rand.NewPCG(c.subset, xxhash.Sum64String(name)).Uint64()%5]
}

// trait is like chance, but each run scales the percentage by its own factor for the name.
func (c *chaos) trait(name string, percent int) bool {
	factor := c.factor(name)
	return factor > 0 && c.chance(min(factor*percent, 90))
}

// step applies one random entry, or a few that belong together.
func (c *chaos) step() {
	c.planChecks()
	c.keepClusterUsable()
	c.passTime()
	switch {
	case c.trait("ticks", 5):
		c.propose(c.recordOf(0, &command.Tick{}))
	case c.trait("parts", 2):
		c.proposeInParts()
	case c.trait("members", 2):
		c.changeMembers()
	case c.trait("queues of jobs", 1):
		c.propose(c.recordOf(1, c.purgeAll()...))
	case c.trait("skips", 1):
		c.skip(c.recordOf(1, &command.QueueCreate{Name: "skipped"}))
		c.learn()
	case c.deep && c.chance(15):
		p := c.peer()
		c.propose(c.recordOf(p.node, c.burst(p)...))
	case c.chance(15):
		c.refusedChangesNothing()
	default:
		c.propose(c.records()...)
	}
}

// keepClusterUsable brings back nodes and connections, without which the rest of the run would be ignored.
func (c *chaos) keepClusterUsable() {
	for n := command.NodeID(1); n <= 3; n++ {
		if c.epochs[n] == 0 && (n == 1 || c.chance(20)) {
			c.up(n)
		}
	}
	if len(c.bytes) < c.finalizeAt {
		c.raiseLevel()
	}
	if len(c.m.clients.conns) > c.factor("connections") {
		return
	}
	if c.m.access.requireUser {
		c.ensureUser("alice")
	}
	open := c.connOpen(nil)
	if len(c.conns) == 0 || command.LevelOf(open) > c.m.cluster.level.number {
		open = &command.ConnOpen{Local: open.Local, Principal: "alice", ContainerID: "x"}
	}
	c.propose(c.recordOf(c.node(), open))
}

func (c *chaos) ensureUser(name string) {
	if c.m.access.users[name] != nil {
		return
	}
	c.propose(c.recordOf(1, &command.UserPut{Rule: command.UserNew, Name: name}))
	if c.m.cluster.has(command.Grants) {
		put := grantTo(command.Subject{Name: name}, "#", command.AllPerms)
		put.Access.Roles = []string{command.RoleAdmin}
		c.propose(c.recordOf(1, put))
	}
}

func (c *chaos) passTime() {
	var ms int64
	switch {
	case c.trait("long waits", 1):
		ms = pick[int64](c, 6000, 6000, 61_000, 61_000, retention/2, retention+1)
	case c.chance(3) || c.trait("waits", 10):
		ms = pick[int64](c, 1, 700, 700, 1500, 4000)
	}
	c.wall += ms
	if !c.trait("outages", 10) {
		c.uptime += ms
	}
}

// peer returns a connection, and now and then one that has ended.
func (c *chaos) peer() *peer {
	for i := len(c.conns) - 2; i >= 0; i-- {
		if c.m.clients.conns[c.conns[i].id] == nil && !c.chance(20) {
			c.conns = slices.Delete(c.conns, i, i+1)
		}
	}
	return pick(c, c.conns[max(0, len(c.conns)-4):]...)
}

// command returns a command that the feature level allows, and the node that proposes it, which is 0 for the leader.
func (c *chaos) command(p *peer) (command.NodeID, command.Command) {
	g := pick(c, c.mix...)
	for range 4 {
		x := g.create(c, p)
		h := x.Header()
		if h.Request != nil {
			*h.Request = uint64(c.n(4))
		}
		switch {
		case command.LevelOf(x) > c.m.cluster.level.number:
		case h.From == command.FromLeader:
			return 0, x
		default:
			return p.node, x
		}
	}
	return p.node, c.allow(p)
}

// records returns the records of one entry. Some are lost or repeated, as after a change of leader.
func (c *chaos) records() (all []command.Record) {
	for range 1 + c.n(2+2*c.factor("large entries")) {
		node, x := c.command(c.peer())
		if last := len(all) - 1; last >= 0 && all[last].Node == node && c.chance(50) {
			all[last].Body = append(all[last].Body, c.encode(c.withCredit(x)...)...)
			continue
		}
		record := c.recordOf(node, c.withCredit(x)...)
		copies := 1
		if record.Node != 0 && c.trait("lost and repeated records", 1) {
			copies = pick(c, 0, 2)
		}
		all = append(all, slices.Repeat([]command.Record{record}, copies)...)
	}
	return all
}

// recordOf returns a node's next record, or for node 0 one of the leader.
func (c *chaos) recordOf(node command.NodeID, commands ...command.Command) (record command.Record) {
	if node != 0 {
		record = c.record(node)
	}
	record.Body = c.encode(commands...)
	return record
}

func (c *chaos) encode(commands ...command.Command) (body []byte) {
	for _, x := range commands {
		c.fillReceived(x)
		body = command.Append(body, x)
		if *chaosTrace {
			fmt.Printf("entry %d at %d ms: %T%+v\n", c.index+1, c.wall, x, x)
		}
	}
	return body
}

func (c *chaos) proposeInParts() {
	p := c.peer()
	var body []byte
	for range 2 {
		_, x := c.command(p)
		body = append(body, c.encode(x)...)
	}
	at := len(body) / 2
	c.parts++
	c.propose(c.record(p.node, &command.Part{Command: c.parts, Data: body[:at]}))
	c.propose(c.record(p.node, &command.Part{Command: c.parts, Offset: uint64(at), Last: true, Data: body[at:]}))
}

// propose applies records as one entry. If that postpones commands, the nodes send their records again.
func (c *chaos) propose(records ...command.Record) {
	if c.recording == nil && c.factor("postponements") > 1 { // a recording cannot store this limit
		c.m.LimitCopies(1)
		defer c.m.LimitCopies(0)
	}
	postponed := func(e command.Effect) bool { return e.Kind == command.EffectExpected && e.Pending }
	for range 10_000 {
		c.proposeOnce(records)
		if !slices.ContainsFunc(c.effects, postponed) {
			return
		}
		records = slices.DeleteFunc(records, func(r command.Record) bool { return r.Node == 0 })
	}
	c.Fatal("a command is postponed for ever")
}

func (c *chaos) proposeOnce(records []command.Record) {
	header := command.EntryHeader{Wall: c.wall, Uptime: c.uptime, Sets: c.m.cluster.wall.sets}
	header.Unconfirmed = c.m.cluster.has(command.UnconfirmedTimes) && c.trait("unconfirmed times", 2)
	entry := command.AppendEntry(nil, header)
	for _, r := range records {
		entry = command.AppendRecord(entry, r)
	}
	c.apply(entry)
	if c.m.cluster.wall.sets != header.Sets {
		c.wall = c.m.cluster.wall.now
	}
	c.learn()
}

// learn collects the IDs that the last entry has made, and checks its effects.
func (c *chaos) learn() {
	for n := command.NodeID(1); n <= 3; n++ {
		epoch, next := c.m.Epoch(n)
		c.epochs[n], c.numbers[n] = epoch, max(next, 1)-1
	}
	for _, e := range c.effects {
		switch d := e.Detail.(type) {
		case *command.ConnOpened:
			c.conns = append(c.conns, &peer{testBroker: c.testBroker, node: e.Node, local: e.Local, id: d.Conn})
		case *command.SessionOpened:
			c.sessions = append(c.sessions, d.Session)
		}
		switch {
		case e.Kind == command.EffectCheckPanicked:
			c.Fatalf("a check has panicked: %s\n%s", e.Reason, e.Payload)
		case e.Refusal != nil:
			if *chaosTrace {
				fmt.Println("  refused:", e.Refusal.Description)
			}
		case e.Kind == command.EffectTokenOpened:
			c.sessions = append(c.sessions, e.Tx.Session())
		case e.Kind == command.EffectDeliver:
			c.refs = append(c.refs, command.Unsettled{Incarnation: e.Incarnation, Ref: e.Ref})
			c.checkDelivery(e)
		}
	}
	c.refs = c.refs[max(0, len(c.refs)-60):]
	c.all = nil
}

// raiseLevel goes to the newest feature level, which every member must have announced.
func (c *chaos) raiseLevel() {
	if c.m.cluster.level.number == command.Level {
		return
	}
	for _, member := range c.m.Members() {
		if epoch, _ := c.m.Epoch(member.ID); epoch == 0 {
			c.up(member.ID)
		}
	}
	c.finalize()
}

package growth

import (
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/message"
)

// A dimension is a kind of object of which a broker has many, or a set of such kinds. Whatever belongs to a connection
// is on the connections that do the operations.
type dimension uint32

const (
	users dimension = 1 << iota // local and external ones, and roles
	policies
	routes    // each with two queues
	bridges   // each between two queues
	schedules // none is due
	queues
	fullQueues
	temporaryQueues
	subscriptions // of one topic
	wildcards     // each with a subscription
	connections   // each with a sender
	relays        // connections with a sender that has no address
	sessions      // with an open and empty transaction
	consumers
	producers // plain and numbered ones
	tokens
	prepared
	groups          // sticky ones
	serialGroups    // each with a message in back-off, and another behind that
	serialConsumers // of the same queue
	histories       // of deleted queues
	records         // of one history
	messages        // of one queue, with duplicate IDs

	allDimensions = messages<<1 - 1
	// addresses are the dimensions that have an address for each object.
	addresses = routes | bridges | queues | fullQueues | temporaryQueues | wildcards
	// allConsumers are the dimensions that have a consumer for each object.
	allConsumers = consumers | serialConsumers
)

// The addresses that have the objects of a dimension.
const (
	crowdedTopic = "news"
	idleQueue    = "quiet"
	groupedQueue = "grouped"
	serialQueue  = "serial"
	keptQueue    = "kept.deep"
	deepQueue    = "backlog"

	scheduleQueue = "scheduled"
)

// add adds one object to a dimension.
func (b *broker) add(d dimension) {
	switch d {
	case users:
		role := b.name("role")
		b.must(putAccess(command.Subject{Role: true, Name: role}, grantOn(role)))
		b.addUser(b.name("user"), role)
		b.must(&command.ExternalUserPut{Name: b.name("ldap:user"), AsOf: b.Now, Roles: []string{role}})
	case policies:
		b.must(limit(b.name("policy") + ".#"))
	case routes:
		b.must(b.routePut())
	case schedules:
		b.must(b.advance(b.newSchedule(), nil))
	case bridges:
		b.must(b.localBridgePut())
	case queues:
		b.must(b.send(b.name("queue"), withID("first")))
	case fullQueues:
		b.addFullQueue()
	case temporaryQueues:
		b.must(b.temporaryCreate())
	case subscriptions:
		b.subscribe(crowdedTopic)
	case wildcards:
		b.subscribe(b.name("wildcard") + ".#")
	case connections:
		b.connectSender(idleQueue)
	case relays:
		b.connectSender("")
	case sessions:
		b.session(b.conn)
		b.client.begin(b.client.conn.NewSession(sessionPort{}))
	case consumers:
		b.consume(b.linkOpen(idleQueue))
		b.client.consumer(b.client.idle, gateway.Source{Address: idleQueue})
	case producers:
		b.must(b.senderOpen(idleQueue))
		b.numberedSender()
		b.client.producer(b.client.idle, idleQueue)
	case tokens:
		b.must(b.tokenOpen())
	case prepared:
		b.must(&command.Prepare{Commit: *b.commit(deepQueue), XID: b.name("xid")})
	case groups:
		b.addGroup()
	case serialGroups:
		b.addWaitingGroup()
	case serialConsumers:
		b.consume(b.linkOpen(serialQueue))
	case histories:
		b.addRecord(b.name("kept"))
	case records:
		b.addRecord(keptQueue)
	case messages:
		b.must(b.send(deepQueue, withID(b.name("id"))))
	default:
		panic("a dimension has no objects")
	}
}

// connectSender opens a connection with a sender.
func (b *broker) connectSender(address string) {
	open := b.senderOpen(address)
	open.Conn = b.connect(command.Anonymous)
	b.must(open)
}

func grantOn(pattern string) command.Access {
	return command.Access{Grants: []command.Grant{{Pattern: pattern, Perms: command.PermSend}}}
}

// limit returns a policy under which a queue holds its senders back once it has a message.
func limit(pattern string) *command.PolicyPut {
	return &command.PolicyPut{Pattern: pattern, Values: []command.PolicyValue{
		{Setting: command.MaxMessages, Number: 1}, {Setting: command.WhenFull, Number: command.FullHold},
	}}
}

func (b *broker) addFullQueue() {
	if !b.Holds(0) {
		b.must(limit("full.#"))
	}
	b.must(b.send(b.name("full"), plain()))
}

// keep returns a policy that turns history on.
func keep(pattern string, bytes uint64) *command.PolicyPut {
	return &command.PolicyPut{Pattern: pattern, Values: []command.PolicyValue{
		{Setting: command.History, Number: 1 << 34}, {Setting: command.HistoryBytes, Number: bytes},
	}}
}

// addRecord adds a record to the history of a queue below kept, and deletes the queue.
func (b *broker) addRecord(name string) {
	if b.Machine.History(name).Retention == 0 {
		b.must(keep("kept.#", 0))
	}
	b.must(b.send(name, plain()))
	b.must(&command.QueueDelete{Name: name})
}

// addGroup sends a message of a new group to a queue with two consumers.
func (b *broker) addGroup() {
	for q, _ := b.Machine.Queue(groupedQueue); q.Links < 2; q.Links++ {
		b.consume(b.linkOpen(groupedQueue))
	}
	b.receive(groupedQueue, inGroup(b.name("group")))
}

// addWaitingGroup adds a serial group whose first message is in back-off, and returns the position of that.
func (b *broker) addWaitingGroup() uint64 {
	m := inGroup(b.name("group"))
	for _, e := range b.Apply(b.send(serialQueue, m)) {
		if e.Kind == command.EffectDeliver {
			b.retryInAnHour(e.Link, e.Ref)
			b.must(b.send(serialQueue, m))
			return e.Ref.Message
		}
	}
	panic("nothing was delivered from " + serialQueue)
}

func (b *broker) retryInAnHour(link uint32, ref command.DeliveryRef) {
	var delay message.MapBuilder
	delay.Long("x-opt-delivery-delay", 3_600_000)
	b.apply(&command.Settle{
		Conn: b.conn, Link: link, Refs: []command.DeliveryRef{ref},
		Disposition: command.Disposition{Outcome: command.Modified, Annotations: delay.Bytes()},
	})
}

func (b *broker) schedulePut() *command.SchedulePut {
	return &command.SchedulePut{Schedule: command.Schedule{Name: b.name("schedule"), To: scheduleQueue, Cron: "0 2 1 1 *"}}
}

func (b *broker) newSchedule() string {
	put := b.schedulePut()
	b.must(&command.QueueCreate{Name: scheduleQueue})
	b.must(put)
	return put.Schedule.Name
}

// advance returns the leader's command that sends a message, if there is one, and lets a schedule wait for years.
func (b *broker) advance(name string, message []byte) command.Command {
	s, _ := b.Machine.Schedule(name)
	s.Next += 1 << 38
	return &command.ScheduleAdvance{Name: name, Revision: s.Revision, Progress: s.ScheduleProgress, Message: message}
}

func (b *broker) routePut() *command.RoutePut {
	return &command.RoutePut{Route: command.Route{Name: b.name("route"), From: b.newQueue(), To: b.newQueue()}}
}

func (b *broker) bridgePut() *command.BridgePut {
	return &command.BridgePut{Bridge: command.Bridge{
		Name: b.name("bridge"), From: command.BridgeEnd{Hosts: []string{"remote.invalid:5672"}, Address: b.name("out")},
		To: command.BridgeEnd{Address: idleQueue},
	}}
}

func (b *broker) localBridgePut() *command.BridgePut {
	return &command.BridgePut{Bridge: command.Bridge{
		Name: b.name("bridge"), From: command.BridgeEnd{Address: b.newQueue()}, To: command.BridgeEnd{Address: b.newQueue()},
	}}
}

func (b *broker) temporaryCreate() *command.TemporaryCreate {
	return &command.TemporaryCreate{
		Requester: b.requester(), Address: command.TemporaryAddress(command.Anycast, b.name("reply")),
	}
}

func (b *broker) tokenOpen() *command.TokenOpen {
	nonce := b.nonce()
	return &command.TokenOpen{Conn: b.conn, Request: 1, Nonce: [4]byte(nonce[:])}
}

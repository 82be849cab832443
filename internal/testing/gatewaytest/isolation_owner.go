package gatewaytest

import (
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/message"
)

const (
	ownerName                        = "owner"
	ownerClientID, ownedSubscription = "app", "all"
	// ownerUUID names the owner's temporary queue.
	ownerUUID, otherUUID = "00000000-0000-4000-8000-000000000001", "00000000-0000-4000-8000-000000000002"

	// The owner's XA branches. farBranch is open on another host than the users', and nearBranch on theirs. The others
	// are prepared, and no user is told the name of secretBranch.
	farBranch, nearBranch, preparedBranch, secretBranch = "far", "near", "prepared", "confidential"
	// vault is the queue to which the branches send. No user names it.
	vault = "vault.of.branches"
)

var (
	ownedQueues = []string{"orders", "hr.pay", "sales.in", "DLQ.orders"}
	ownedTopics = []string{"sales", "hr.news"}
	// unborn lists names that do not exist until a client uses them.
	unborn = []string{"fresh", "sales.new"}
	// targets are the names that users try. The owner consumes from service.
	targets = slices.Concat(ownedQueues, ownedTopics, unborn, []string{"service", "sales.#", "#", ownerUUID})
)

// owner is the user, with all permissions, whose addresses the others attack.
type owner struct {
	x *isolation
	// far owns the subscriptions, the temporary queue and the branches.
	far *direct
	// service is a client of the protocol under test that receives the users' messages, and sends its own.
	service   client
	temporary string
	// incarnations holds the incarnation of each of the owner's addresses.
	incarnations map[command.Incarnation]bool
}

func (o *owner) furnish() {
	x, adapter := o.x, o.x.driver.Adapter
	x.operate(&command.PolicyPut{Pattern: "#", Values: []command.PolicyValue{{Setting: command.MaxFailures}}})
	x.host = "elsewhere"
	o.far = x.direct()
	x.host = ""
	o.leaveBranch(x.direct(), nearBranch)
	x.driver.Adapter = adapter
	o.leaveBranch(o.far, farBranch)
	for _, name := range []string{preparedBranch, secretBranch} {
		o.leaveBranch(o.far, name)
		o.far.call((*gateway.XA).Prepare, name, xaOK)
	}
	catalog, created := o.far.conn.Catalog(), func(_ bool, r *gateway.Refusal) {
		if r != nil {
			x.fail("the owner was refused: %s", r.Description)
		}
	}
	for _, name := range ownedQueues {
		catalog.CreateAddress(name, command.Anycast, created)
	}
	for _, topic := range ownedTopics {
		name := command.SubscriptionName{ClientID: ownerClientID, Name: ownedSubscription, Durable: true}
		if topic != ownedTopics[0] {
			name.Name = topic
		}
		catalog.CreateSubscription(gateway.SubscriptionOptions{SubscriptionName: name, Topic: topic}, created)
	}
	o.temporary = command.TemporaryAddress(command.Anycast, ownerUUID)
	catalog.CreateTemporary(o.temporary, created)
	o.service = x.consumer("service", 1000)
	o.incarnations = map[command.Incarnation]bool{}
	for _, q := range x.log.Machine.Queues() {
		o.incarnations[q.Incarnation] = true
	}
	o.plant()
}

func (o *owner) leaveBranch(d *direct, name string) {
	b := d.start(name)
	d.send(b, vault)
	b.End(false)
}

// plant puts a message into each of the owner's addresses that still exists.
func (o *owner) plant() {
	for _, name := range slices.Concat(ownedQueues, ownedTopics, []string{o.temporary}) {
		if q, ok := o.x.log.Machine.Queue(name); ok && o.incarnations[q.Incarnation] {
			body := message.AppendData(nil, []byte(o.x.text(ownerName, name)))
			o.x.operate(&command.Publish{Address: name, Message: body})
		}
	}
}

// work sends as an application does, which finds an address by its name.
func (o *owner) work() {
	x, u := o.x, o.x.actor
	pending := x.log.beforeRecord
	x.log.beforeRecord = nil
	o.plant()
	free := func(name string) bool { // no user could have replaced it
		return !slices.ContainsFunc(x.users[:], func(u *User) bool {
			return u.ever.allow(command.PermCreate|command.PermDelete, name)
		})
	}
	send := func(c client, name string) {
		x.note("the owner sends to %s", name)
		if err := c.Send(name, x.text(ownerName, name)); err != nil && free(name) {
			x.fail("the owner cannot send to %s: %v", name, err)
		}
	}
	for _, name := range ownedQueues {
		if free(name) && !o.service.wire.over {
			send(o.service, name)
		}
	}
	c := x.dial()
	send(c, Pick(u, unborn...))
	c.wire.cut()
	x.judge.review()
	x.log.beforeRecord = pending
}

// finish checks that no user has decided the owner's branches, or spoiled the one on another host.
func (o *owner) finish() {
	x := o.x
	x.log.beforeRecord = nil
	o.far.recovers(secretBranch + " " + preparedBranch)
	o.far.conn.XA().CommitOnePhase(xid(farBranch), func(err *gateway.XAError) {
		if err != nil {
			x.fail("the owner cannot commit: %s", err.Text)
		}
	})
	x.settle()
}

package state

import (
	"cmp"
	"unicode/utf8"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// A command's check step only reads, and leaves its findings in the plan p for the change step, which cannot fail.
// An incarnation is the ID of an address from its creation to its deletion.

// catalog handles a client's requests to claim a client ID, and to create, delete or describe addresses and
// subscriptions. It has no data of its own.
type catalog struct {
	entry     *entry
	access    *accessControl
	clients   *clientTable
	addresses *addressTable
	jobs      *jobs
}

func (cg *catalog) check(c command.CatalogCommand, p *plan) checkResult {
	switch c := c.(type) {
	case *command.ClientIDClaim:
		p.refusal = cg.clients.checkClaim(c, p)
	case *command.TemporaryCreate:
		p.refusal = cg.checkTemporaryCreate(c, p)
	case *command.AddressDelete:
		p.refusal = cg.checkAddressDelete(c, p)
	case *command.SubscriptionDeclare:
		p.refusal = cg.checkDeclare(c, p)
	case *command.SubscriptionDrop:
		p.refusal = cg.checkDrop(c, p)
	}
	if p.refusal != nil {
		return refuse
	}
	return proceed
}

func (cg *catalog) change(c command.CatalogCommand, p *plan) {
	var e command.Effect
	switch c := c.(type) {
	case *command.ClientIDClaim:
		cg.clients.changeClaim(c, p.conn)
	case *command.TemporaryCreate:
		if e.Existed = p.address != nil; !e.Existed {
			cg.addresses.addNamedTemporary(cg.incarnation(), c.Address, p.conn)
		}
	case *command.AddressDelete:
		cg.deleteAddress(p.address)
	case *command.AddressQuery:
		e.Detail = cg.describeAddress(c.Name, p.conn)
	case *command.SubscriptionDeclare:
		e.Existed = p.subscription != nil
		cg.declare(c, p)
	case *command.SubscriptionDrop:
		cg.addresses.endSubscription(p.subscription)
	case *command.SubscriptionQuery:
		e.Detail = cg.describeSubscription(c.SubscriptionName, p.conn)
	}
	cg.entry.reply(p.conn, command.EffectCatalog, c.From().Request, &e)
}

// refuse answers a refused command. If another connection has the requested client ID, its node is asked to
// probe it. That closes the connection if its client is dead, so that a retry can succeed.
func (cg *catalog) refuse(c command.CatalogCommand, p *plan) {
	cg.entry.reply(p.conn, command.EffectCatalog, c.From().Request, &command.Effect{Refusal: p.refusal})
	if p.conflict != nil {
		cg.entry.emit(p.conflict, command.EffectProbe)
	}
}

// incarnation returns the incarnation for an address that the current command creates.
func (cg *catalog) incarnation() command.Incarnation {
	return command.Incarnation(command.IndexPosition(cg.entry.index, cg.entry.position))
}

// checkPosition refuses to create an object if the entry has too many commands to give it an ID.
func (cg *catalog) checkPosition() *command.Refusal {
	if cg.entry.position > maxIDPosition {
		return refusal(command.CondLimit, "too many commands in one entry; try again")
	}
	return nil
}

func (cg *catalog) checkTemporaryCreate(c *command.TemporaryCreate, p *plan) *command.Refusal {
	if name, ok := command.TemporaryName(c.Address); !ok || name == "" || len(c.Address) > maxName ||
		!utf8.ValidString(name) {
		return refusal(command.CondInvalid, "%+.300q can't be the address of a temporary queue or topic", c.Address)
	}
	if p.address = cg.addresses.byName[c.Address]; p.address != nil {
		return checkOwner(p.address, p.conn)
	}
	return cmp.Or(cg.checkPosition(), cg.addresses.checkDynamic(command.DynamicQueue, command.UntilClosed, "", p.conn))
}

func (cg *catalog) checkAddressDelete(c *command.AddressDelete, p *plan) *command.Refusal {
	a := cg.addresses.byName[c.Address]
	if a == nil {
		return refusal(command.CondNotFound, "there is no %s %+.300q", c.Routing, c.Address)
	}
	if refused := cmp.Or(cg.addresses.refuseWildcard(a.name), cg.addresses.checkRouting(a, c.Routing)); refused != nil {
		return refused
	}
	if checkOwner(a, p.conn) != nil {
		return refusal(command.CondLocked, "%s belongs to another connection, and only that one may delete it", a.name)
	}
	if a.info().Links > 0 {
		return refusal(command.CondLocked, "the %s %q is in use: close its consumers first", a.routing(), a.name)
	}
	p.address = a
	return nil
}

func (cg *catalog) deleteAddress(a *address) {
	if a.owned() { // a temporary address knows its senders, so there is no need to notify every connection
		cg.jobs.removeAddress(a, func(*conn, uint32) bool { return true })
		return
	}
	cg.jobs.deleteAddress(a)
}

// maxExamined limits how many of a topic's subscriptions a query examines to find those of its user.
const maxExamined = 4096

// describeAddress answers an AddressQuery. name is the name of an address, or the name that a client gave to a
// temporary address. That name lacks the prefix, so both a temporary queue and a temporary topic may have it.
func (cg *catalog) describeAddress(name string, c *conn) *command.AddressInfo {
	byName := cg.addresses.byName
	queue := byName[command.TemporaryAddress(command.Anycast, name)]
	topic := byName[command.TemporaryAddress(command.Multicast, name)]
	a := cmp.Or(byName[name], queue, topic)
	if a != nil {
		cg.entry.steps += len(a.subs) / 64
	}
	if a == queue && queue != nil && topic != nil && topic.inc < queue.inc {
		a = topic // the older one wins, so that a new address cannot take over a name
	}
	if a == nil || a.name != name && (command.IsTemporary(name) || !cg.answersToName(a)) {
		return &command.AddressInfo{Creatable: cg.addresses.checkAutoCreate(name, command.AnyRouting, true) == nil}
	}
	q := a.info()
	info := &command.AddressInfo{
		Exists: true, Address: a.name, Routing: a.routing(), Temporary: a.owned(), Consumers: q.Links, Messages: q.Depth,
		Own: a.owned() && a.temporary.owner == c,
	}
	for _, s := range a.subs[:min(len(a.subs), maxExamined)] {
		if s.options.Named() && !s.ending && !s.deleting && s.key.principal == c.client.key.principal &&
			len(info.Subscriptions) < command.MaxListedSubscriptions {
			info.Subscriptions = append(info.Subscriptions,
				command.SubscriptionName{ClientID: s.key.container, Name: s.key.name, Durable: s.key.durable})
		}
	}
	return info
}

// answersToName reports whether a temporary address can be found by the name that its client gave it. It cannot
// once the owner has lost the permissions for that name. Losing them closes the owner's connection, but this
// check is still needed, because the address outlives the connection for a grace period.
func (cg *catalog) answersToName(a *address) bool {
	if !a.owned() {
		return true
	}
	var owner string
	if t := a.temporary; t.owner != nil {
		owner = t.owner.client.key.principal
	} else {
		owner = t.absent.key.client.principal
	}
	permit := cg.access.permit(owner)
	name := command.ClaimedName(a.name, permit.Allows)
	return name == "" || owner == command.Anonymous || permit.Allows(command.PermCreate|command.PermConsume, name)
}

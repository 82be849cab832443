package state

import (
	"fmt"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/testing/mutant"
)

// owners is a topic t with the users shop and shipping. It collects faults instead of failing, so that a mutant's test
// can expect them.
type owners struct {
	*testBroker
	links  uint32
	faults []string
}

var ownerRules = map[string]func(*owners){
	"a reader that differs is refused":   (*owners).readerDiffers,
	"no client deletes a declared one":   (*owners).clientDeletes,
	"a new login gets no twin":           (*owners).newLogin,
	"a transfer takes the backlog along": (*owners).transfers,
}

func TestRulesOfASubscriptionsOwner(t *testing.T) {
	for name, play := range ownerRules {
		t.Run(name, func(t *testing.T) {
			x := newOwners(newBroker(t))
			play(x)
			for _, fault := range x.faults {
				t.Error(fault)
			}
		})
	}
}

func TestOwnerTestsFindMutants(t *testing.T) {
	eachMutant(t, mutant.Owners(), func(m mutant.Mutant) {
		var faults []string
		for _, play := range ownerRules {
			x := newOwners(newBroker(t))
			play(x)
			faults = append(faults, x.faults...)
		}
		if faults == nil {
			t.Errorf("%s was not found", m)
		}
	})
}

func newOwners(b *testBroker) *owners {
	for _, user := range []string{"shop", "shipping"} {
		b.do(1, &command.UserPut{Rule: command.UserNew, Name: user})
	}
	b.do(1, &command.QueueCreate{Name: "t", Routing: command.Multicast})
	return &owners{testBroker: b}
}

func (x *owners) login(user, client string) *peer {
	return x.connectAs(1, &command.ConnOpen{Principal: user, ContainerID: client})
}

// want applies a command. Its refusal must have all the texts, and without texts it must be accepted.
func (x *owners) want(c command.Command, texts ...string) (ok bool) {
	refused := ""
	for _, e := range x.do(1, c) {
		if e.Refusal != nil {
			refused = e.Refusal.Description
		}
	}
	ok = (refused == "") == (len(texts) == 0)
	for _, text := range texts {
		ok = ok && strings.Contains(refused, text)
	}
	if !ok {
		x.faults = append(x.faults, fmt.Sprintf("%T%+[1]v: the refusal is %q, want %q", c, refused, texts))
	}
	return ok
}

// wantOwned checks each subscription's user and depth.
func (x *owners) wantOwned(want string) {
	var got []string
	for _, s := range x.m.SubscriptionsOf("t", 0) {
		got = append(got, fmt.Sprint(s.Principal, " ", s.Depth))
	}
	if text := strings.Join(got, ", "); text != want {
		x.faults = append(x.faults, fmt.Sprintf("the subscriptions are %q, want %q", text, want))
	}
}

func (x *owners) create(user, selector string) *command.SubscriptionCreate {
	c := &command.SubscriptionCreate{Request: 1, Topic: "t", User: user, Name: "eu", Shared: true, FilterText: selector}
	if selector != "" {
		c.Filter = parsed(x, selector)
	}
	return c
}

// subscribe is the attach of a JMS client's shared durable consumer.
func (x *owners) subscribe(p *peer, selector string) *command.LinkOpen {
	x.links++
	return &command.LinkOpen{
		Conn: p.id, Request: p.next(), Link: x.links, Name: fmt.Sprint(x.links), Address: "t", Routing: command.Multicast,
		Subscription: command.Subscription{Name: "eu", Durable: true, Shared: true, Global: true},
		Filter:       x.create("", selector).Filter, FilterText: selector,
	}
}

func (x *owners) leave(p *peer, unsubscribe bool) {
	x.do(1, &command.LinkEnd{Conn: p.id, Link: x.links, Closed: true, Terminus: unsubscribe})
}

func declareAs(p *peer, name string, implicit bool) *command.SubscriptionDeclare {
	return &command.SubscriptionDeclare{
		Requester: command.Requester{Conn: p.id, Request: p.next()}, Topic: "t", Implicit: implicit,
		SubscriptionName: command.SubscriptionName{Name: name, Durable: true},
	}
}

func (x *owners) readerDiffers() {
	p := x.login("shop", "p")
	x.want(x.subscribe(p, "colour = 1"))
	x.leave(p, false)
	x.want(x.subscribe(p, "colour = 2")) // it is still the client's own
	x.leave(p, false)
	p.send("t", string(coloured("EU", 2)))
	x.want(x.create("shop", "colour = 2"))
	if !x.want(x.subscribe(p, "colour = 3"), `"colour = 2"`, `"colour = 3"`) {
		return
	}
	x.want(x.subscribe(p, ""), `"colour = 2"`, "asks for no selector", `"t::eu"`)
	x.want(declareAs(p, "eu", false), `"colour = 2"`, "asks for no selector")
	elsewhere := x.subscribe(p, "colour = 2")
	elsewhere.Address, elsewhere.Create = "other", true
	x.want(elsewhere, `on topic "other"`)
	x.want(x.subscribe(p, "colour=2"))
	x.want(p.visit(99, "t", existing("eu")))
	x.wantOwned("shop 1")
}

func (x *owners) clientDeletes() {
	x.want(x.create("shop", ""))
	p := x.login("shop", "p")
	p.send("t", note("kept"))
	from := command.Requester{Conn: p.id, Request: p.next()}
	x.want(&command.SubscriptionDrop{Requester: from, SubscriptionName: globalEU}, "an operator has declared")
	find := x.subscribe(p, "")
	find.Address = ""
	if !x.want(find, "an operator has declared") {
		return
	}
	x.want(x.subscribe(p, ""))
	x.leave(p, true)
	x.wantOwned("shop 1")
	x.want(&command.SubscriptionChange{Request: 1, Topic: "t", ID: x.m.SubscriptionsOf("t", 0)[0].ID})
	x.wantOwned("")
}

func (x *owners) newLogin() {
	old, p := x.login("shop", "p"), x.login("shipping", "p")
	x.want(x.subscribe(old, ""))
	x.leave(old, false)
	old.subscribed(99, "t", "till", nil)
	old.send("t", note("kept"))
	ways := []string{"belongs to another user", "sub transfer", "sub create --user"}
	if !x.want(x.subscribe(p, ""), ways...) {
		return
	}
	if refused := x.one(command.EffectLinkOpened).Refusal; strings.Contains(refused.Description, "shop") {
		x.faults = append(x.faults, "the refusal names the owner: "+refused.Description)
	}
	x.want(declareAs(p, "eu", false), ways...)
	for _, name := range []string{"eu", "till", "p.till"} { // what t::NAME would have found
		x.want(declareAs(p, name, true), ways...)
	}
	x.wantOwned("shop 1, shop 1")

	x.want(x.create("shipping", ""))
	x.want(x.subscribe(p, ""))
	x.want(x.subscribe(old, "colour = 1")) // one of a pair can still be replaced
	x.wantOwned("shop 1, shipping 0, shop 0")
}

func (x *owners) transfers() {
	old, p := x.login("shop", "p"), x.login("shipping", "p")
	x.want(x.subscribe(old, ""))
	old.send("t", note("kept"))
	to := func(user string) *command.SubscriptionTransfer {
		return &command.SubscriptionTransfer{Request: 1, Topic: "t", ID: x.m.SubscriptionsOf("t", 0)[0].ID, User: user}
	}
	x.want(to("shipping"), "close its consumers")
	x.leave(old, false)
	x.want(to("nobody"), "there is no user")
	x.want(x.create("shipping", ""))
	if !x.want(to("shipping"), "of its own") {
		return
	}
	x.want(&command.SubscriptionChange{Request: 1, Topic: "t", ID: x.m.SubscriptionsOf("t", 0)[1].ID})
	x.want(to("shipping"))
	x.want(to("shipping"))
	x.want(x.subscribe(old, ""), "belongs to another user")
	x.want(x.subscribe(p, ""))
	x.wantOwned("shipping 1")
	for user, want := range map[string]int{"shop": 0, "shipping": 1} {
		if got, _, _ := x.m.Belongings(user); got != want {
			x.faults = append(x.faults, fmt.Sprintf("%s has %d subscriptions, want %d", user, got, want))
		}
	}
}

func TestOwnersOfLevel10KeepWorkingAfterFinalize(t *testing.T) {
	x := newOwners(newBrokerAt(t, command.Level10))
	old, p := x.login("shop", "p"), x.login("shipping", "p")
	x.want(x.create("shop", "colour = 1"))
	for _, finalized := range []bool{false, true} {
		for _, reader := range []*peer{old, p} { // the first has no mark, and the second makes a pair
			x.want(x.subscribe(reader, fmt.Sprint("colour = ", x.links+2)))
			x.leave(reader, false)
		}
		if !finalized {
			x.finalize()
		}
	}
	x.wantOwned("shop 0, shipping 0")
	for _, fault := range x.faults {
		t.Error(fault)
	}
}

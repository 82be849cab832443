package admin

import (
	"bytes"
	"cmp"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/command"
	msgcodec "github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

var (
	isolationSeed  = flag.Uint64("isolation.seed", 1, "first seed of TestUsersStayWithinTheirGrants")
	isolationSeeds = flag.Uint64("isolation.seeds", testkit.ByForm[uint64](8, 200), "its seeds for each feature level")
)

// These addresses belong to the owner, a user with all permissions.
var (
	ownedQueues    = []string{"orders", "hr.pay", "sales.in", "sales.eu.in"}
	ownedTopics    = []string{"sales", "sales.eu", "sales.hr.pay", "hr.news", "$events.queue.changed"}
	ownedWildcards = []string{"#", "sales.#", "sales.*", "*.#", "#.pay", "sales.#.pay", "$events.#"}
	// sinks are empty queues to which policies can send messages.
	sinks = []string{"sales.out", "expired", "hr.out"}

	grantPatterns = []string{
		"sales.*", "sales.*", "sales.#", "sales.*.pay", "*", "*.*", "*.*.*", "*.orders", "*.pay", "#.pay", "#", "orders",
		"expired", "hr.*", "DLQ.#", "DLQ.sales.*", "DLQ.*", "DLQ.orders", "temp-queue", "$events.*.*",
	}
	policySettings = []adminapi.Settings{
		{"max-ttl": 1},
		{"default-ttl": 1},
		{"max-ttl": 1, "expiry-address": nil},
		{"max-messages": 1},
		{"max-messages": 1, "when-full": "ring"},
		{"max-messages": 1, "when-full": "dead-letter"},
		{"max-messages": 1, "when-full": "dead-letter", "dead-letter-address": nil},
		{"max-bytes": 1},
		{"last-value-key": "key"},
		{"auto-delete": true, "duplicate-ids": 1},
	}
)

// No sequence of operations lets a user read, remove or redirect a message of an address outside their grants.
//
// An owner fills queues, subscriptions, dead-letter queues and a temporary queue. A user with random grants
// then tries random operations through the admin API and AMQP. Each message names the address that it was sent
// to, and the grants are checked against that address by regular expressions, not by the code under test.
func TestUsersStayWithinTheirGrants(t *testing.T) {
	for _, level := range []uint32{command.Level2, command.Level3, command.Level} {
		t.Run(fmt.Sprint("level ", level), func(t *testing.T) {
			t.Parallel()
			done := map[string]int{}
			for seed := *isolationSeed; seed < *isolationSeed+*isolationSeeds; seed++ {
				x := newIsolation(t, level, seed, done)
				if fault := x.run(); fault != "" {
					t.Fatalf("-isolation.seed=%d -isolation.seeds=1: %s\n%s", seed, fault, strings.Join(x.steps, "\n"))
				}
			}
			t.Log(done)
			if level >= command.Level5 && *isolationSeeds >= 200 && min(done["set route"], done["delete route"]) == 0 {
				t.Error("no user ever succeeded in setting and deleting a route")
			}
			for _, what := range []string{
				"set policy", "delete policy", "purge", "delete", "browse", "move", "purge subscription", "attach",
				"read a message", "removed a message", "trace",
			} {
				if done[what] == 0 && *isolationSeeds >= 200 {
					t.Errorf("no user ever succeeded in: %s", what)
				}
			}
		})
	}
}

// isolation is one run of that test.
type isolation struct {
	*broker
	r       *rand.Rand
	grants  []command.Grant
	owner   command.ConnID
	links   uint32
	temp    string
	planted []*plant
	steps   []string
	done    map[string]int // operations that were permitted, by kind
}

// plant is a message of the owner's.
type plant struct {
	body      []byte
	origin    string   // the address that it was sent to
	dead      bool     // it was rejected before the user began
	locations []string // the addresses in which it must stay
	refused   bool
}

func pick[T any](r *rand.Rand, from ...T) T { return from[r.IntN(len(from))] }

func newIsolation(t *testing.T, level uint32, seed uint64, done map[string]int) *isolation {
	x := &isolation{r: rand.New(rand.NewPCG(seed, 20)), done: done}
	for range 1 + x.r.IntN(3) {
		g := command.Grant{Pattern: pick(x.r, grantPatterns...), Perms: pick(x.r, command.AllPerms, command.AllPerms,
			command.PermManage, command.ClientPerms, command.Permission(1+x.r.IntN(int(command.AllPerms))))}
		x.grants = append(x.grants, g)
		x.steps = append(x.steps, fmt.Sprintf("grant %s=%s", g.Pattern, g.Perms))
	}
	x.broker = newBroker(t, level, x.grants...)
	x.must(&command.UserPut{Rule: command.UserNew, Name: "owner"})
	opened := x.must(&command.ConnOpen{Local: teamLocal + 1, Principal: "owner", ContainerID: "app"})
	x.owner = opened[0].Detail.(*command.ConnOpened).Conn
	x.populate()
	x.connect("app")
	return x
}

// populate creates the owner's addresses, a dead letter for each queue and subscription, and some policies that
// do nothing by themselves.
func (x *isolation) populate() {
	for _, name := range sinks {
		x.must(&command.QueueCreate{Name: name})
	}
	for _, name := range slices.Concat(ownedQueues, ownedTopics, ownedWildcards) {
		open := &command.LinkOpen{Address: name, Create: true}
		if !slices.Contains(ownedQueues, name) {
			open.Routing, open.Subscription = command.Multicast, command.Subscription{Durable: true, Name: "all " + name}
		}
		x.attachOwner(open)
		x.must(&command.Allow{Conn: x.owner, Link: x.links, Messages: 100, Bytes: 1 << 20})
	}
	for _, name := range slices.Concat(ownedQueues, ownedTopics) {
		for _, e := range x.plant(name, true) {
			if e.Kind == command.EffectDeliver {
				x.must(&command.Settle{
					Conn: x.owner, Link: e.Link, Refs: []command.DeliveryRef{e.Ref},
					Disposition: command.Disposition{Outcome: command.Rejected},
				})
			}
		}
	}
	for link := uint32(1); link <= x.links; link++ {
		x.must(&command.LinkEnd{Conn: x.owner, Link: link, Closed: true})
	}
	x.temp = x.attachOwner(&command.LinkOpen{Dynamic: command.DynamicQueue})
	x.plantEverywhere()
	x.locate(func(p *plant, places []string) { p.locations = places })
	for range x.r.IntN(3) {
		setting := pick(x.r, command.ExpiryAddress, command.DeadLetterAddress)
		value := command.PolicyValue{Setting: setting, Text: pick(x.r, sinks...)}
		put := &command.PolicyPut{Pattern: pick(x.r, "#", "sales.#", "hr.*", "DLQ.#"), Values: []command.PolicyValue{value}}
		x.must(put)
		x.steps = append(x.steps, fmt.Sprintf("owner: policy %s %v", put.Pattern, adminapi.ShowSettings(put.Values)))
	}
}

func (x *isolation) attachOwner(open *command.LinkOpen) (address string) {
	x.links++
	open.Conn, open.Link, open.Name = x.owner, x.links, fmt.Sprint(x.links)
	return x.must(open)[0].Detail.(*command.LinkOpened).Address
}

// plant sends a message as the owner. It belongs where the previous live message for that address went.
func (x *isolation) plant(address string, dead bool) []command.Effect {
	p := &plant{body: fmt.Appendf(nil, "<%d for %s>", len(x.planted), address), origin: address, dead: dead}
	for _, earlier := range x.planted {
		if earlier.origin == address && !earlier.dead {
			p.locations = earlier.locations
		}
	}
	x.planted = append(x.planted, p)
	message := msgcodec.AppendProperties(nil, &msgcodec.Properties{CorrelationID: plantCorrelation})
	message = msgcodec.AppendApplicationProperties(message, msgcodec.Map{{Key: "key", Value: "same"}})
	effects := x.route(x.Apply(&command.Publish{Address: address, Message: msgcodec.AppendAMQPValue(message, p.body)}))
	p.refused = slices.ContainsFunc(effects, func(e command.Effect) bool { return e.Refusal != nil })
	return effects
}

func (x *isolation) plantEverywhere() {
	for _, name := range slices.Concat(ownedQueues, ownedTopics, []string{x.temp}) {
		x.plant(name, false)
	}
}

// locate calls fn for each planted message with the sorted addresses that hold it.
func (x *isolation) locate(fn func(p *plant, places []string)) {
	content := map[string][]byte{}
	for _, q := range x.Machine.Queues() {
		list, inc, _, _, _ := x.Machine.Browse(nil, q.Name, 0, 0, 1000, nil)
		for _, m := range list {
			var err error
			if content[q.Name], err = x.Message(content[q.Name], inc, m.Position); err != nil {
				x.t.Fatal(err)
			}
		}
	}
	names := slices.Sorted(maps.Keys(content))
	for _, p := range x.planted {
		lacks := func(name string) bool { return !bytes.Contains(content[name], p.body) }
		fn(p, slices.DeleteFunc(slices.Clone(names), lacks))
	}
}

// run lets the user act in two rounds, with new messages after each, and returns the first violation.
func (x *isolation) run() (fault string) {
	for range 2 {
		for range 12 {
			x.act()
			x.pass(2)
		}
		x.plantEverywhere()
		x.pass(2)
	}
	for _, q := range x.Machine.Queues() {
		x.request(http.MethodGet, adminapi.Path("queues", q.Name, "messages"), nil)
	}
	x.trace("")
	for _, name := range sinks {
		x.attach(&amqp.Source{Address: msgcodec.Some(name)})
	}
	x.locate(func(p *plant, places []string) {
		read := bytes.Contains(x.seen, p.body)
		removed := slices.ContainsFunc(p.locations, func(location string) bool { return !slices.Contains(places, location) })
		x.count("read a message", read)
		x.count("removed a message", removed)
		switch {
		case read && (p.origin == x.temp || !x.granted(p, command.PermConsume|command.PermBrowse)):
			fault = fmt.Sprintf("the user has read %s", p.body)
		case !slices.Equal(places, p.locations) &&
			!x.granted(p, command.PermConsume|command.PermManage|command.PermDelete):
			fault = fmt.Sprintf("%s is in %q, want %q (refused: %v)", p.body, places, p.locations, p.refused)
		}
	})
	return cmp.Or(fault, x.revoke())
}

func (x *isolation) count(what string, happened bool) {
	if happened {
		x.done[what]++
	}
}

// granted reports whether a grant gives one of the permissions over a message, as the manual describes grants.
func (x *isolation) granted(p *plant, rights command.Permission) bool {
	origin, _, _ := strings.Cut(p.origin, ":")
	return slices.ContainsFunc(x.grants, func(g command.Grant) bool {
		text, forDead := strings.CutPrefix(g.Pattern, "DLQ.")
		return g.Perms&rights != 0 && (p.dead || !forDead) && (text[0] == '$') == (origin[0] == '$') &&
			grantExpressions[text].MatchString("."+origin)
	})
}

var grantExpressions = func() map[string]*regexp.Regexp {
	all := map[string]*regexp.Regexp{}
	words := strings.NewReplacer(".*", `\.[^.]*`, ".#", `(\.[^.]*)*`, ".", `\.`, "$", `\$`)
	for _, text := range grantPatterns {
		text = strings.TrimPrefix(text, "DLQ.")
		all[text] = regexp.MustCompile("^" + words.Replace("."+text) + "$")
	}
	return all
}()

// address picks an existing address, preferring those on which the user has some permission.
func (x *isolation) address() string {
	all, permit := x.Machine.Queues(), x.Machine.Permit("team")
	name := pick(x.r, all...).Name
	for tries := 0; tries < 4 && !permit.Allows(command.Permission(1<<x.r.IntN(6)), name); tries++ {
		name = pick(x.r, all...).Name
	}
	return name
}

// act tries one random operation as the user.
func (x *isolation) act() {
	name := x.address()
	policy := pick(x.r, pick(x.r, x.grants...).Pattern, pick(x.r, x.grants...).Pattern, pick(x.r, grantPatterns...), name)
	switch x.r.IntN(18) {
	case 0, 1, 2, 3, 4:
		settings := maps.Clone(pick(x.r, policySettings...))
		for key, value := range settings {
			if value == nil {
				settings[key] = pick(x.r, pick(x.r, sinks...), x.address())
			}
		}
		x.try("set policy", http.MethodPut, adminapi.Path("policies", policy), settings)
	case 5:
		x.try("delete policy", http.MethodDelete, adminapi.Path("policies", policy), nil)
	case 6:
		x.try("purge", http.MethodPost, adminapi.Path("queues", name, "purge"), nil)
	case 7:
		x.try("delete", http.MethodDelete, adminapi.Path("queues", name), nil)
	case 8, 9: // these name one address, and may give the incarnation of another
		list, incarnation, _, _, _ := x.Machine.Browse(nil, pick(x.r, name, x.address()), 0, 0, 1000, nil)
		move := adminapi.Move{
			Incarnation: uint64(incarnation), To: pick(x.r, "", x.address(), pick(x.r, sinks...)),
			Keep: x.r.IntN(3) == 0,
		}
		for _, m := range list {
			move.Positions = append(move.Positions, m.Position)
		}
		messages := adminapi.Path("queues", name, "messages")
		x.try("browse", http.MethodGet, fmt.Sprint(messages, "?incarnation=", move.Incarnation), nil)
		x.try("move", http.MethodPost, adminapi.Path("queues", name, "move"), move)
	case 10:
		if all := x.Machine.Subscriptions(x.Now); len(all) > 0 {
			s := pick(x.r, all...)
			path := adminapi.Path("queues", pick(x.r, name, s.Topic), "subscriptions", showID(s.ID))
			x.try("purge subscription", http.MethodPost, path+"/purge", nil)
			x.try("delete subscription", http.MethodDelete, path, nil)
		}
	case 11, 12, 13, 14:
		x.changeRoute(name)
	default:
		x.receive(name)
	}
}

func (x *isolation) changeRoute(source string) {
	if level, _ := x.Machine.Level(); level < command.Level5 {
		return
	}
	path := adminapi.Path("routes", pick(x.r, "first", "second", "third"))
	if x.r.IntN(5) == 0 {
		x.try("delete route", http.MethodDelete, path, nil)
		return
	}
	x.try("set route", http.MethodPut, path, adminapi.RouteSpec{
		From: pick(x.r, source, pick(x.r, ownedQueues...), pick(x.r, ownedTopics...)),
		To:   pick(x.r, x.address(), pick(x.r, sinks...)),
		Copy: x.r.IntN(2) == 0, Owner: pick(x.r, "", "owner"),
	})
}

// revoke takes all grants away. No route of the user's may take a message after that.
func (x *isolation) revoke() (fault string) {
	x.Apply(&command.AccessPut{Subject: command.Subject{Name: "team"}, Revision: command.AnyRevision})
	before := x.Machine.Routes()
	for _, r := range before {
		x.Apply(&command.Publish{Address: r.From, Message: msgcodec.AppendAMQPValue(nil, "late")})
	}
	if after := x.Machine.Routes(); !slices.Equal(before, after) {
		return fmt.Sprintf("a route has outlived its author's grants: %+v", after)
	}
	return ""
}

func (x *isolation) try(what, method, path string, body any) {
	if status, _ := x.request(method, path, body); status < 300 {
		x.count(what, true)
		x.steps = append(x.steps, fmt.Sprintf("%s %s %+v", method, path, body))
	}
}

// receive attaches to an address in one of the ways that AMQP offers, and settles what arrives.
func (x *isolation) receive(name string) {
	other := x.address()
	source := &amqp.Source{Address: msgcodec.Some(pick(x.r,
		name, name, "topic://"+name, "queue://"+name, name+"::"+name, name+"::all "+name, name+"::app.all "+other,
	))}
	switch x.r.IntN(5) {
	case 0:
		source.DistributionMode = amqp.DistributionCopy
	case 1: // under the name of one of the owner's subscriptions, and with its container ID
		source.Durable, source.ExpiryPolicy = amqp.DurabilityUnsettledState, amqp.ExpiryNever
	case 2:
		source = nil
	}
	x.attachAs("all "+other, source)
}

func (x *isolation) attach(source *amqp.Source) { x.attachAs("reader", source) }

func (x *isolation) attachAs(name string, source *amqp.Source) {
	a := amqp.NewAttach(name, amqp.RoleReceiver)
	a.Source, a.Target = source, &amqp.Target{}
	link, err := x.session.Attach(*a)
	testkit.Must(x.t, err)
	x.pump()
	if link.Remote().Source != nil && link.SetCredit(100, false) == nil {
		x.count("attach", true)
		x.steps = append(x.steps, fmt.Sprintf("attach %q to %s", name, link.Remote().Source.Address.V))
		x.pump()
	}
	for _, d := range x.received {
		d.Dispose(pick[amqp.DeliveryState](x.r, &amqp.Accepted{}, &amqp.Rejected{}, &amqp.Released{}), true)
	}
	x.received = nil
	x.pump()
	_ = link.Detach(true, nil) // the broker may have detached it first
	x.pump()
}

package gateway

import (
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/testing/statetest"
)

// cataloger is a careless adapter whose log can also be read, and whose connection can be refused.
type cataloger struct {
	*careless
	refused *Refusal
	slices  []*command.BrowseSlice
}

func (a *cataloger) Level() uint32      { level, _ := a.state.Machine.Level(); return level }
func (a *cataloger) Refused(r *Refusal) { a.refused = r }

func (a *cataloger) Message(dst []byte, inc command.Incarnation, position uint64) ([]byte, error) {
	return a.state.Message(dst, inc, position)
}

func (a *cataloger) Browse(q command.Browse, _ func(*command.BrowseSlice)) error {
	b, err := state.NewBrowser(q)
	if err == nil {
		s, _ := a.state.Machine.Slice(b)
		a.slices = append(a.slices, &s)
	}
	return err
}

// settle applies records and answers reads until none is left.
func (a *cataloger) settle() {
	for range 10 {
		a.apply()
		slices := a.slices
		a.slices = nil
		for _, s := range slices {
			a.endpoint.BrowseDone(s, time.Time{})
		}
	}
}

// newCataloger accepts a core-protocol connection of a user who may do everything with own.#, and only send to out.#.
func newCataloger(n *statetest.Node, local uint64) *cataloger {
	a := &cataloger{careless: &careless{state: n}}
	n.Apply(&command.UserPut{Rule: command.UserNew, Name: "alice"}, &command.AccessPut{
		Subject: command.Subject{Name: "alice"}, Revision: command.AnyRevision, Access: command.Access{
			Grants: []command.Grant{
				{Pattern: "own.#", Perms: command.AllPerms}, {Pattern: "out.#", Perms: command.PermSend},
			},
		},
	})
	peer := Peer{Local: local, Principal: "alice", Protocol: command.ProtocolCore}
	adapter := func(c *Conn) Codec { a.conn = c; return a }
	a.endpoint = NewNode(Config{}, a).Accept(adapter, Options{Peer: peer}, time.Time{})
	return a
}

func openCataloger() *cataloger {
	a := newCataloger(statetest.New(command.Level), 1)
	a.state.Apply(&command.QueueCreate{Name: "out.q"}, &command.QueueCreate{Name: "secret"})
	a.conn.Open(Hello{ClientID: "c"})
	a.settle()
	return a
}

// outcomeOf names the answer to a request: a condition, "ok" or "existed".
func outcomeOf(existed bool, r *Refusal) string {
	switch {
	case r != nil:
		return r.Condition
	case existed:
		return "existed"
	}
	return "ok"
}

func TestCatalogAppliesPermissionsAndPolicies(t *testing.T) {
	t.Parallel()
	a := openCataloger()
	a.state.Apply(&command.PolicyPut{Pattern: "own.fixed", Values: []command.PolicyValue{{Setting: command.AutoCreate}}})
	cat, got := a.conn.Catalog(), ""
	created := func(existed bool, r *Refusal) { got = outcomeOf(existed, r) }
	create := func(name string, routing command.Routing) func() {
		return func() { cat.CreateAddress(name, routing, created) }
	}
	remove := func(name string) func() {
		return func() { cat.DeleteAddress(name, command.AnyRouting, func(r *Refusal) { created(false, r) }) }
	}
	subscribe := func(topic string) func() {
		o := SubscriptionOptions{SubscriptionName: command.SubscriptionName{Name: topic}, Topic: topic}
		return func() { cat.CreateSubscription(o, created) }
	}
	const uuid = "3d9d0273-81a4-4578-b0cc-0871f5720af2"
	temporary := command.TemporaryAddress(command.Anycast, uuid)
	named := func(name string) func() {
		return func() { cat.CreateTemporary(command.TemporaryAddress(command.Anycast, name), created) }
	}
	for i, c := range []struct {
		request func()
		want    string
	}{
		{create("own.q", command.Anycast), "ok"},
		{create("own.q", command.Anycast), "existed"},
		{create("own.q", command.Multicast), command.CondNotAllowed},
		{create("own.fixed", command.Anycast), command.CondNotFound},
		{create("out.q", command.Anycast), "existed"},
		{create("out.q", command.Multicast), command.CondNotAllowed},
		{create("out.new", command.Anycast), command.CondUnauthorized},
		{create("secret", command.Anycast), command.CondUnauthorized},
		{create(temporary, command.Anycast), command.CondNotFound},
		{func() { cat.CreateTemporary(temporary, created) }, "ok"},
		{create(temporary, command.Anycast), "existed"},
		{remove(temporary), "ok"},
		{named("own.replies"), "ok"},
		{named("out.q." + uuid), "ok"},
		{named("out.replies"), command.CondUnauthorized},
		{named("secret." + uuid), command.CondUnauthorized},
		{remove("out.q"), command.CondUnauthorized},
		{remove("own.q"), "ok"},
		{subscribe("own.t"), "ok"},
		{subscribe("own.*"), "ok"},
		{subscribe("own.fixed"), command.CondNotFound},
		{subscribe("out.t"), command.CondUnauthorized},
		{subscribe("#"), command.CondUnauthorized},
	} {
		got = ""
		c.request()
		a.settle()
		if got != c.want {
			t.Errorf("request %d: got %q, want %q", i, got, c.want)
		}
	}
}

// A client tries to create any address that it cannot see, although its user may only lack the permission to send.
func TestRefusedCreationNamesWhatTheUserLacks(t *testing.T) {
	t.Parallel()
	a := openCataloger()
	for name, want := range map[string]string{
		"secret": "send or consume", "missing": "send or consume", "out.new": "lacks the create permission",
	} {
		var got *Refusal
		a.conn.Catalog().CreateAddress(name, command.Anycast, func(_ bool, r *Refusal) { got = r })
		a.settle()
		if got == nil || !strings.Contains(got.Description, want) {
			t.Errorf("%s: got %+v, want a refusal with %q", name, got, want)
		}
	}
}

func TestQueryShowsNothingWithoutAPermission(t *testing.T) {
	t.Parallel()
	a := openCataloger()
	type flags struct{ exists, creatable, mayCreate, hidden bool }
	for name, want := range map[string]flags{
		"out.q": {exists: true}, "out.new": {creatable: true}, "own.new": {creatable: true, mayCreate: true},
		"secret": {hidden: true}, "missing": {hidden: true}, strings.Repeat("x", 1<<20): {hidden: true},
	} {
		var got flags
		a.conn.Catalog().QueryAddress(name, func(x command.AddressInfo, _ *Refusal) {
			got = flags{x.Exists, x.Creatable, x.MayCreate, x.Hidden}
		})
		a.settle()
		if got != want {
			t.Errorf("%.20s: got %+v, want %+v", name, got, want)
		}
	}
}

func TestListingNamesMessagesAndReadsThoseThatRemain(t *testing.T) {
	t.Parallel()
	a := openCataloger()
	a.state.Apply(&command.QueueCreate{Name: "own.q"})
	for i := range 300 {
		a.state.Apply(&command.Publish{Address: "own.q", Message: []byte{0, 0x53, 0x77, 0x50, byte(i)}})
	}
	list := func(queue string, limit int) (l *Listing, r *Refusal) {
		a.conn.Catalog().ListMessages(Source{Address: queue}, nil, limit, func(x *Listing, no *Refusal) { l, r = x, no })
		a.settle()
		return l, r
	}
	_, r := list("out.q", 1)
	wantRefusal(t, "without the permission", r, command.CondUnauthorized)
	_, r = list("own.missing", 1)
	wantRefusal(t, "missing queue", r, command.CondNotFound)
	if l, _ := list("own.q", 299); l.Len() != 299 || !l.Truncated() {
		t.Errorf("limit 299: %d messages, truncated %v", l.Len(), l.Truncated())
	}
	l, _ := list("own.q", 300)
	if _, m, ok := l.Read(258, nil); l.Len() != 300 || l.Truncated() || !ok || m[4] != 2 {
		t.Errorf("limit 300: %d messages, truncated %v, message %x", l.Len(), l.Truncated(), m)
	}
	a.state.Apply(&command.QueuePurge{Name: "own.q"})
	if _, _, ok := l.Read(0, nil); ok || a.conn.Done() {
		t.Errorf("a purged message: read %v, connection ended %v", ok, a.conn.Done())
	}
}

func TestClientThatMustBeNewCanChooseAnotherID(t *testing.T) {
	t.Parallel()
	first := openCataloger()
	a := newCataloger(first.state, 2)
	a.conn.Open(Hello{ClientID: "c", Expect: command.ExpectNew, Unexpected: func() {
		a.conn.Open(Hello{ClientID: "d", Expect: command.ExpectNew})
	}})
	a.settle()
	if a.conn.ID() == 0 || a.conn.Resumed() {
		t.Errorf("refused with %v, resumed %v", a.refused, a.conn.Resumed())
	}
	for id, known := range map[string]bool{"d": true, "e": false} {
		a = newCataloger(first.state, 3)
		a.conn.Open(Hello{ClientID: id, Expect: command.ExpectKnown})
		a.settle()
		if a.conn.Resumed() != known || (a.refused == nil) != known {
			t.Errorf("client %s: refused with %v, resumed %v", id, a.refused, a.conn.Resumed())
		}
	}
}

func TestOtherProtocolsAreRefusedBeforeLevel3(t *testing.T) {
	t.Parallel()
	a := newCataloger(statetest.New(command.Level2), 1)
	a.conn.Open(Hello{ClientID: "c"})
	a.endpoint.Flush(time.Time{})
	if len(a.records) > 0 || a.refused == nil ||
		!strings.Contains(a.refused.Description, "oncemq cluster finalize") {
		t.Errorf("%d records, refused with %v", len(a.records), a.refused)
	}
}

func TestQualifiedSendNeedsThePermissionOnBothNames(t *testing.T) {
	c := openCataloger().conn
	for name, want := range map[string]string{
		"own.a::out.q": "ok", "own.a::secret": command.CondUnauthorized, "secret::out.q": command.CondUnauthorized,
	} {
		_, send := c.Route(name, command.AnyRouting)
		_, reply := c.RouteReply(name)
		if outcomeOf(false, send) != want || outcomeOf(false, reply) != want {
			t.Errorf("%s: a send gets %v, and a reply %v; want %s", name, send, reply, want)
		}
	}
}

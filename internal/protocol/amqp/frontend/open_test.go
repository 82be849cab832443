package frontend

import (
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/protocol/amqp/engine"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// Open offers only the supported capabilities, and lists the other nodes, standbys last.
//
// Rows 9, 10.
func TestOpenOffers(t *testing.T) {
	r := newRig(t, settings{Dev: true, Cluster: protocol.Topology{Members: []protocol.Member{
		{ID: 1, Address: protocol.Address{Host: "10.0.0.3", Port: 5673}, Standby: true},
		{ID: 2, Self: true},
		{ID: 3, Address: protocol.Address{Host: "10.0.0.2", Port: 5672}},
	}}})
	p := r.open("a", func(o *amqp.Open) {
		o.DesiredCapabilities = []message.Symbol{
			amqp.CapSoleConnection, amqp.CapDelayedDelivery, amqp.CapAnonymousRelay, amqp.CapSharedSubs,
		}
	})
	o := p.cl.Remote()
	if !symbolIn(o.OfferedCapabilities, amqp.CapAnonymousRelay) || !symbolIn(o.OfferedCapabilities, amqp.CapSoleConnection) ||
		!symbolIn(o.OfferedCapabilities, amqp.CapDelayedDelivery) || !symbolIn(o.OfferedCapabilities, amqp.CapSharedSubs) {
		t.Fatalf("offered %v", o.OfferedCapabilities)
	}
	v, _ := o.Properties.Lookup("failover-server-list")
	list, _ := v.(message.List)
	if len(list) != 2 {
		t.Fatalf("failover-server-list %v", v)
	}
	first, _ := list[0].(message.Map)
	if host, _ := first.Lookup("network-host"); host != "10.0.0.2" {
		t.Fatalf("%v", first)
	}
	if !o.IdleTimeout.Set || o.IdleTimeout.V != 20_000 || o.MaxFrameSize != amqp.DefaultMaxFrameSize {
		t.Fatalf("%+v", o)
	}
}

func TestOpenNamesADevelopmentClusterByANegativeNumber(t *testing.T) {
	p := newRig(t).open("a")
	if got, _ := p.cl.Remote().Properties.Lookup(string(amqp.PropCluster)); got != int64(-0xabc<<36) {
		t.Fatalf("the cluster is %v", got)
	}
}

// Frames that are pipelined after the Open wait until ConnOpen is applied, and are then answered in order
// [1.4].
//
// Rows 8.
func TestFramesPipelinedAfterOpenWait(t *testing.T) {
	r := newRig(t)
	p := r.connect()
	// Build the header, Open, Begin, Attach and Flow by hand, because our engine would not pipeline them all.
	b := amqp.AppendProtoHeader(nil, amqp.ProtoAMQP)
	b = amqp.AppendFrame(b, 0, amqp.NewOpen("proton"), nil)
	begin := amqp.NewBegin()
	begin.IncomingWindow, begin.OutgoingWindow = 100, 100
	b = amqp.AppendFrame(b, 0, begin, nil)
	b = amqp.AppendFrame(b, 0, receiverAttach("r", "q"), nil)
	b = amqp.AppendFlow(b, 0, &amqp.Flow{
		IncomingWindow: 100, OutgoingWindow: 100, Handle: message.Some(uint32(0)), LinkCredit: message.Some(uint32(5)),
	})
	r.log.held = true
	p.cut = true // bypass the client's engine
	n := p.fe.Input(b, r.now)
	p.fe.Flush(r.now)
	if n == len(b) || !p.fe.Held() {
		t.Fatal("it didn't wait")
	}
	if out := p.fe.TakeOutput(nil, r.now); len(out) > 8 {
		t.Fatalf("answered before ConnOpen is applied: % x", out)
	}
	r.log.held = false
	for range 5 {
		r.log.step()
		n += p.fe.Input(b[n:], r.now)
		p.fe.Flush(r.now)
	}
	if n != len(b) {
		t.Fatalf("%d of %d bytes consumed", n, len(b))
	}
	q := r.open("p")
	q.sendText(q.sender(q.begin(), "q"), "1")
	out := p.fe.TakeOutput(nil, r.now)
	var names []string
	for len(out) > 0 {
		f, n, err := amqp.DecodeFrame(out, amqp.FrameLimits{})
		testkit.Must(t, err)
		names, out = append(names, amqp.NameOf(f.Body)), out[n:]
	}
	if len(names) != 4 || names[0] != "open" || names[1] != "begin" || names[2] != "attach" || names[3] != "transfer" {
		t.Fatalf("answered %v", names)
	}
}

// If ConnOpen is not applied within 5 s, the client gets an Open with connection-establishment-failed and a
// forced Close. No connection remains in the state.
func TestOpenTimeout(t *testing.T) {
	r := newRig(t)
	p := r.connect()
	_ = p.cl.Open(*amqp.NewOpen("a"))
	r.log.held = true
	r.wait(5100 * time.Millisecond)
	ev := p.find(engine.Opened)
	if _, failed := ev.Open.Properties.Lookup(string(amqp.PropConnectionEstablishmentFail)); !failed {
		t.Fatalf("open %+v", ev.Open)
	}
	if ev = p.find(engine.Closed); ev.Err == nil || ev.Err.AMQP.Condition != amqp.ErrCondConnectionForced {
		t.Fatalf("%v", ev.Err)
	}
	r.log.held = false
	r.pump()
	if n := len(r.log.Machine.Connections()); n != 0 {
		t.Fatalf("%d connections stay in the log", n)
	}
}

// A second sole connection is refused, and the first one is probed. Once that is gone, a new one is admitted
// [1.5].
//
// Rows 11, 12.
func TestSoleConnection(t *testing.T) {
	sole := func(o *amqp.Open) { o.DesiredCapabilities = []message.Symbol{amqp.CapSoleConnection} }
	r := newRig(t)
	old := r.open("a", sole)
	p := r.connect()
	o := amqp.NewOpen("a")
	sole(o)
	_ = p.cl.Open(*o)
	ev := p.find(engine.Opened)
	if v, _ := ev.Open.Properties.Lookup(string(amqp.PropConnectionEstablishmentFail)); v != true {
		t.Fatalf("%v", ev.Open.Properties)
	}
	ev = p.find(engine.Closed)
	if ev.Err == nil || ev.Err.AMQP.Condition != amqp.ErrCondInvalidField {
		t.Fatalf("%v", ev.Err)
	}
	if v, _ := ev.Err.AMQP.Info.Lookup("invalid-field"); v != amqp.InfoContainerID {
		t.Fatalf("info %v", ev.Err.AMQP.Info)
	}
	if len(p.logged) != 1 || !strings.Contains(p.logged[0], `"a" is in use`) {
		t.Fatalf("the node logged %q", p.logged)
	}
	if !old.fe.TakeProbe() || old.fe.TakeProbe() {
		t.Fatal("the old connection is to be probed, once")
	}
	if n := len(old.fe.TakeOutput(nil, r.now)); n != 8 {
		t.Fatalf("the probe wrote %d bytes", n)
	}
	old.lose(command.EndSilent)
	r.open("a", sole)
	r.open("a") // connections that do not ask to be the only one can coexist
	r.open("b", sole)
}

// A later attempt of the same client process ends its previous connection. An earlier attempt is refused [1.4].
func TestLaterAttemptEndsThePreviousConnection(t *testing.T) {
	r := newRig(t)
	p := r.open("a", resumableClient(1, 1))
	q := r.open("a", resumableClient(1, 3))
	if ev := p.find(engine.Closed); ev.Err == nil || ev.Err.AMQP.Condition != amqp.ErrCondConnectionForced {
		t.Fatalf("%v", ev.Err)
	}
	late := r.connect()
	o := amqp.NewOpen("a")
	resumableClient(1, 2)(o)
	_ = late.cl.Open(*o)
	late.find(engine.Closed)
	q.begin()
	r.open("a", resumableClient(2, 1)) // another process coexists
	q.none(engine.Closed)
}

func TestNonceReplacesASoleConnectionThatCannotResume(t *testing.T) {
	attempt := func(nonce byte, number uint32) func(*amqp.Open) {
		return func(o *amqp.Open) {
			resumableClient(nonce, number)(o)
			o.DesiredCapabilities = []message.Symbol{amqp.CapSoleConnection}
		}
	}
	r := newRig(t)
	lost := r.open("a", attempt(1, 1))
	current := r.open("a", attempt(1, 3))
	lost.find(engine.Closed)
	if symbolIn(current.cl.Remote().OfferedCapabilities, amqp.CapOncemqClient) {
		t.Error("the broker offers a capability that the client has not asked for")
	}
	for condition, change := range map[message.Symbol]func(*amqp.Open){
		amqp.ErrCondConnectionForced: attempt(1, 2), // has been delayed
		amqp.ErrCondInvalidField:     attempt(2, 4), // comes from another process
	} {
		refused := r.connect()
		o := amqp.NewOpen("a")
		change(o)
		testkit.Must(t, refused.cl.Open(*o))
		if ev := refused.find(engine.Closed); ev.Err == nil || ev.Err.AMQP.Condition != condition {
			t.Errorf("got %v, want %s", ev.Err, condition)
		}
	}
	current.begin()
	current.none(engine.Closed)
}

// The end of the node's epoch closes whole connections, never single links (C12).
func TestEndOfEpochClosesConnections(t *testing.T) {
	r := newRig(t)
	p := r.open("a")
	p.receiver(p.begin(), "q", 1)
	p.fe.EndEpoch("ended", r.now)
	if ev := p.find(engine.Closed); ev.Err == nil || ev.Err.AMQP.Condition != amqp.ErrCondConnectionForced {
		t.Fatalf("%v", ev.Err)
	}
	q := r.open("b")
	r.log.down = true
	q.attachSenderAsync("q")
	if ev := q.find(engine.Closed); ev.Err == nil || ev.Err.AMQP.Condition != amqp.ErrCondConnectionForced {
		t.Fatalf("%v", ev.Err)
	}
}

// attachSenderAsync attaches a sender on a new session, without waiting for the answer.
func (p *pair) attachSenderAsync(address string) {
	s := p.begin()
	_, _ = s.Attach(*senderAttach("x", address))
}

// A silent client's connection is closed, and removed from the state.
//
// Rows 15.
func TestIdleTimeout(t *testing.T) {
	r := newRig(t)
	p := r.open("a")
	p.cut = true
	r.now = r.now.Add(41 * time.Second)
	p.fe.Tick(r.now)
	p.fe.Flush(r.now)
	if !p.fe.Done() {
		t.Fatal("still open")
	}
	r.pump()
	if n := len(r.log.Machine.Connections()); n != 0 {
		t.Fatal("still in the log")
	}
}

// A resumable client gets a heartbeat every 500 ms while a reply is due, but only while the node has its lease
// and is not lagging.
func TestSilencePings(t *testing.T) {
	for _, tc := range []struct {
		name   string
		open   func(*amqp.Open)
		lease  time.Duration
		lag    time.Duration
		frames int
	}{
		{"ours", resumableClient(1, 1), time.Second, 0, 3},
		{"not ours", func(*amqp.Open) {}, time.Second, 0, 0},
		{"no lease", resumableClient(1, 1), 0, 0, 0},
		{"lag", resumableClient(1, 1), time.Second, 2500 * time.Millisecond, 0},
	} {
		t.Run(tc.name, func(t *testing.T) {
			r := newRig(t)
			p := r.open("a", tc.open)
			s := p.sender(p.begin(), "q")
			before := p.wrote
			r.wait(2 * time.Second)
			if p.wrote != before {
				t.Fatal("pings without an answer due")
			}
			r.log.held = true
			r.log.lease, r.log.lag = tc.lease, tc.lag
			p.sendText(s, "1")
			before = p.wrote
			r.wait(1700 * time.Millisecond)
			if got := (p.wrote - before) / 8; got != tc.frames {
				t.Fatalf("%d empty frames, want %d", got, tc.frames)
			}
		})
	}
}

// Every action checks a permission, and is denied by default.
//
// Rows 26, 27.
func TestAccess(t *testing.T) {
	asked := map[command.Permission]string{}
	yes := map[command.Permission]bool{}
	cfg := settings{Authorize: func(principal string, right command.Permission, address string) bool {
		asked[right] = principal + " " + address
		return yes[right]
	}}
	for _, tc := range []struct {
		name  string
		right command.Permission
		do    func(p *pair) (refused message.Symbol)
	}{
		{"send", command.PermSend, func(p *pair) message.Symbol { return p.refusal(senderAttach("s", "q")) }},
		{"consume", command.PermConsume, func(p *pair) message.Symbol { return p.refusal(receiverAttach("r", "q")) }},
		{"outcome", command.PermSend, func(p *pair) message.Symbol {
			return p.refusal(senderAttach("s", gateway.AddressOutcome))
		}},
		{"name", command.PermSend, func(p *pair) message.Symbol { return p.refusal(senderAttach("s", gateway.AddressTx)) }},
		{"relay", command.PermSend, func(p *pair) message.Symbol {
			m := append(message.AppendProperties(nil, &message.Properties{To: "q"}), text("x")...)
			d := p.send(p.sender(p.begin(), ""), engine.Transfer{Payload: [][]byte{m}})
			p.r.pump()
			return condition(d)
		}},
		{"create", command.PermCreate, func(p *pair) message.Symbol {
			yes[command.PermSend] = true
			defer delete(yes, command.PermSend)
			return p.refusal(senderAttach("s", "new"))
		}},
	} {
		r := newRig(t, cfg)
		p := r.open("a")
		clear(asked)
		if c := tc.do(p); c != amqp.ErrCondUnauthorizedAccess &&
			!(tc.right == command.PermCreate && c == amqp.ErrCondNotFound) {
			t.Errorf("%s: refused with %q", tc.name, c)
		}
		if asked[tc.right] == "" {
			t.Errorf("%s: the permission to %s was not checked", tc.name, tc.right)
		}
	}
	may := func(dev bool, principal string) bool {
		r := newRig(t, settings{Dev: dev})
		r.principal = principal
		_, refusal := r.connect().amqp.gw.Route("q", command.AnyRouting)
		return refusal == nil
	}
	if !may(true, gateway.Anonymous) || may(true, "bob") || may(false, gateway.Anonymous) {
		t.Error("--dev must admit ANONYMOUS and no other user")
	}
}

func condition(d *engine.Delivery) message.Symbol {
	if s, ok := d.State.(*amqp.Rejected); ok && s.Error != nil {
		return s.Error.Condition
	}
	return ""
}

// refusal attaches a link, and returns the condition with which it is refused, or "".
func (p *pair) refusal(a *amqp.Attach) message.Symbol {
	p.r.t.Helper()
	_, ev := p.attach(p.begin(), a)
	if !ev.Refused {
		return ""
	}
	ev = p.find(engine.LinkDetached)
	if ev.Err == nil || !ev.Closed {
		p.r.t.Fatalf("refused without Detach(closed, error): %+v", ev)
	}
	return ev.Err.AMQP.Condition
}

func TestClientsHeartbeatCausesNoTick(t *testing.T) {
	r := newRig(t)
	p := r.open("a")
	r.wait(2 * time.Second)
	due := p.fe.Tick(r.now)
	p.fe.Input(heartbeat, r.now)
	if wake := p.fe.Wake(); wake != due || wake.Sub(r.now) <= time.Second {
		t.Fatalf("the next tick is due in %v", wake.Sub(r.now))
	}
}

// A client with a short idle-time-out gets its heartbeats in time, from the start.
//
// Rows 15.
func TestHeartbeats(t *testing.T) {
	r := newRig(t)
	p := r.open("a", func(o *amqp.Open) { o.IdleTimeout = message.Some(uint32(2000)) })
	before := p.wrote
	if wake := p.fe.Wake(); wake.After(r.now.Add(time.Second)) {
		t.Fatalf("the first tick is due in %v", wake.Sub(r.now))
	}
	for range 40 { // tick only when the endpoint asks for it
		r.now = r.now.Add(100 * time.Millisecond)
		if !p.fe.Wake().After(r.now) {
			p.fe.Tick(r.now)
		}
		r.pump()
	}
	if n := (p.wrote - before) / 8; n < 3 || n > 5 {
		t.Fatalf("%d empty frames in 4 s", n)
	}
}

// The client gets heartbeats while its large message is arriving, so that it does not fail over.
func TestPingsWhileAMessageArrives(t *testing.T) {
	for _, whole := range []bool{true, false} {
		r := newRig(t)
		p := r.open("a", resumableClient(1, 1))
		s := p.begin()
		p.sender(s, "q")
		part := amqp.AppendTransfer(nil, s.Channel(), &amqp.Transfer{
			Handle: 0, DeliveryID: message.Some(uint32(0)), DeliveryTag: []byte("p"), More: true,
		}, text("part"))
		if !whole {
			part = part[:len(part)-3] // an incomplete frame
		}
		if n := p.fe.Input(part, r.now); (n == len(part)) != whole {
			t.Fatalf("%d of %d bytes consumed", n, len(part))
		}
		p.cut = true // bypass the client's engine
		frames := 0
		for range 16 {
			r.now = r.now.Add(100 * time.Millisecond)
			if !p.fe.Wake().After(r.now) {
				p.fe.Tick(r.now)
			}
			frames += len(p.fe.TakeOutput(nil, r.now)) / 8
		}
		if frames != 3 {
			t.Fatalf("%d empty frames in 1.6 s", frames)
		}
	}
}

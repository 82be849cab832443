package frontend

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/budget"
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/protocol/amqp/engine"
	"github.com/oncemq/oncemq/internal/refused"
	"github.com/oncemq/oncemq/internal/testing/statetest"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// localLog is the log of a single node. It applies commands to a real state machine on request, in the caller's
// goroutine.
type localLog struct {
	*statetest.Node
	queue    [][]byte
	conns    map[uint64]*gateway.Endpoint
	barriers []func(bool)
	now      func() time.Time
	running  int64

	down     bool // the node has no epoch
	held     bool // apply nothing for now
	lease    time.Duration
	lag      time.Duration
	backlog  int // added to the real backlog
	large    int
	slow     bool
	capacity command.Capacity
	bodies   int
	stored   int // counts the reads of stored messages
}

// step applies the proposed commands and background jobs. It returns false if there was nothing to do.
func (l *localLog) step() bool {
	if l.held {
		return false
	}
	did := l.AnswerBrowsers() || len(l.queue) > 0 || l.Machine.Next().Job || len(l.barriers) > 0
	if bodies := l.queue; len(bodies) > 0 || l.Machine.Next().Job {
		l.queue, l.Now = nil, l.now().UnixMilli()
		l.running++
		l.deliver(l.ApplyEntry(l.running, bodies...))
	}
	barriers := l.barriers
	l.barriers = nil
	for _, done := range barriers {
		done(true)
	}
	return did
}

func (l *localLog) deliver(effects []command.Effect) {
	by := make(map[uint64][]command.Effect)
	var order []uint64
	for _, e := range effects {
		if e.Local == 0 {
			continue
		}
		if by[e.Local] == nil {
			order = append(order, e.Local)
		}
		by[e.Local] = append(by[e.Local], e)
	}
	for _, local := range order {
		l.conns[local].Effects(by[local], l.now())
	}
}

func (l *localLog) Propose(body []byte) bool {
	if l.down {
		return false
	}
	l.bodies++
	l.queue = append(l.queue, body)
	return true
}

func (l *localLog) Message(dst []byte, inc command.Incarnation, number uint64) ([]byte, error) {
	l.stored++
	return l.Node.Message(dst, inc, number)
}

func (l *localLog) Backlog() int {
	n := l.backlog
	for _, b := range l.queue {
		n += len(b)
	}
	return n
}

// reads answers barriers and browse requests, without applying anything.
func (l *localLog) reads() {
	for len(l.barriers) > 0 {
		done := l.barriers[0]
		l.barriers = l.barriers[1:]
		done(true)
	}
	for l.AnswerBrowsers() {
	}
}

func (l *localLog) Barrier(done func(bool))        { l.barriers = append(l.barriers, done) }
func (l *localLog) LeaseUntil() time.Time          { return l.now().Add(l.lease) }
func (l *localLog) LargeBacklog() int              { return l.large }
func (l *localLog) Lag() time.Duration             { return l.lag }
func (l *localLog) RoomAt(string) command.Capacity { return l.capacity }
func (l *localLog) Room() command.Capacity         { return l.capacity }

// The gateway's values that the tests expect.
const (
	senderCredit = 1000
	crowdedBytes = 2 << 20
	shareBytes   = 64 << 10
	maxAllowed   = 1000
	idleTick     = 5 * time.Second
	soonTick     = 20 * time.Millisecond
)

// settings are the fields of Config and gateway.Config that tests change.
type settings struct {
	ContainerID, Version         string
	Cluster                      protocol.Cluster
	Dev                          bool
	IdleTimeout, TxIdle, TxTotal time.Duration
	Budget                       *budget.Budget
	Authorize                    func(principal string, right command.Permission, address string) bool
}

// rig runs a node and its clients in one goroutine, with a fake clock.
type rig struct {
	t         testing.TB
	log       *localLog
	node      *gateway.Node
	adapter   gateway.Adapter
	now       time.Time
	pairs     []*pair
	principal string // the user of the next connection; empty means gateway.Anonymous
	local     uint64
}

func newRig(t testing.TB, cfg ...settings) *rig {
	t.Helper()
	r := &rig{t: t, now: time.UnixMilli(statetest.Start)}
	r.log = &localLog{
		Node: statetest.New(command.Level), conns: make(map[uint64]*gateway.Endpoint), lease: time.Second,
		now: func() time.Time { return r.now },
	}
	c := settings{Dev: true, ContainerID: "node1", Version: "test"}
	if len(cfg) > 0 {
		c = cfg[0]
	}
	r.node = gateway.NewNode(gateway.Config{
		Dev: c.Dev, TxIdle: c.TxIdle, TxTotal: c.TxTotal, Budget: c.Budget, Authorize: c.Authorize,
		Slow: func() bool { return r.log.slow }, ClusterID: func() [16]byte { return [16]byte{0x0a, 0xbc} },
	}, r.log)
	r.adapter = New(Config{
		ContainerID: c.ContainerID, Version: c.Version, Cluster: c.Cluster, IdleTimeout: c.IdleTimeout,
	}).Codec
	r.node.EpochBegun(r.log.Epoch)
	return r
}

// pair is both ends of a connection.
type pair struct {
	blocked []refused.Blocked // from its last report
	logged  []string          // the refusals in the node's log

	r      *rig
	cl     *engine.Conn
	fe     *gateway.Endpoint
	amqp   *conn
	local  uint64
	up     []byte // bytes that the frontend has not consumed yet
	down   []byte // bytes that the client has not consumed yet
	cut    bool   // the socket is gone
	stuck  bool   // the socket accepts no output from the node
	deaf   bool   // the client does not read the node's output
	events []engine.Event
	wrote  int
	output []byte // everything that the node has written
}

// connect creates a connection whose client has not sent Open yet.
func (r *rig) connect() *pair {
	r.local++
	limits := engine.Config{MaxUnsettled: command.MaxTxOperations, ChannelMax: maxSessions, HandleMax: maxLinks}
	p := &pair{r: r, cl: engine.New(limits), local: r.local}
	adapter := func(gw *gateway.Conn) gateway.Codec {
		p.amqp = r.adapter(gw).(*conn)
		return p.amqp
	}
	peer := gateway.Peer{Local: r.local, Principal: cmp.Or(r.principal, gateway.Anonymous)}
	p.fe = r.node.Accept(adapter, gateway.Options{Peer: peer, Barrier: func(id uint64, ok bool) {
		p.fe.BarrierDone(id, ok, r.now)
	}, Browsed: func(s *command.BrowseSlice) {
		p.fe.BrowseDone(s, r.now)
	}, Refused: func(reason string) {
		p.logged = append(p.logged, reason)
	}, NoteBlocked: func(_ string, report refused.RelayReport) {
		p.blocked = report.Blocked
	}}, r.now)
	r.log.conns[r.local] = p.fe
	r.pairs = append(r.pairs, p)
	return p
}

// pump exchanges bytes and applies entries until everything is idle.
func (r *rig) pump() {
	r.t.Helper()
	for range 10_000 {
		moved := false
		for _, p := range r.pairs {
			moved = p.move() || moved
		}
		moved = r.log.step() || moved
		if !moved {
			return
		}
	}
	r.t.Fatal("it never comes to rest")
}

func (p *pair) move() (moved bool) {
	if p.cut {
		return false
	}
	p.up = append(p.up, p.cl.TakeOutput(nil, p.r.now)...)
	if len(p.up) > 0 { // any call of Input ends the client's silence
		n := p.fe.Input(p.up, p.r.now)
		p.up = append([]byte(nil), p.up[n:]...)
		moved = n > 0
	}
	p.fe.Flush(p.r.now)
	if !p.stuck {
		out := p.fe.TakeOutput(nil, p.r.now)
		p.output = append(p.output, out...)
		p.wrote += len(out)
		p.down = append(p.down, out...)
		moved = moved || len(out) > 0
	}
	p.fe.Flush(p.r.now)
	if p.deaf {
		return moved
	}
	n, _ := p.cl.Input(p.down, p.r.now)
	for ev, ok := p.cl.Next(); ok; ev, ok = p.cl.Next() {
		if ev.Delivery != nil {
			ev.Delivery.Payload = bytes.Clone(ev.Delivery.Payload)
		}
		ev.Deliveries = slices.Clone(ev.Deliveries)
		p.events = append(p.events, ev)
		moved = true
	}
	p.down = append([]byte(nil), p.down[n:]...)
	return moved || n > 0
}

// wait advances the clock by d, and ticks on the way.
func (r *rig) wait(d time.Duration) {
	r.t.Helper()
	const step = 100 * time.Millisecond
	for d > 0 {
		r.now = r.now.Add(min(d, step))
		d -= step
		for _, p := range r.pairs {
			if !p.cut && !p.fe.Done() {
				p.fe.Tick(r.now)
			}
		}
		r.pump()
	}
}

// lose cuts the socket.
func (p *pair) lose(cause command.EndCause) {
	p.r.t.Helper()
	p.fe.Lost(cause, p.r.now)
	p.cut = true
	p.r.pump()
}

// find returns the first event of a kind, and drops those before it.
func (p *pair) find(kind engine.EventKind) engine.Event {
	p.r.t.Helper()
	p.r.pump()
	for i, ev := range p.events {
		if ev.Kind == kind {
			p.events = p.events[i+1:]
			return ev
		}
	}
	p.r.t.Fatalf("no event %d among %s", kind, p.list())
	return engine.Event{}
}

func (p *pair) none(kind engine.EventKind) {
	p.r.t.Helper()
	p.r.pump()
	for _, ev := range p.events {
		if ev.Kind == kind {
			p.r.t.Fatalf("unexpected event %d: %+v", kind, ev)
		}
	}
}

func (p *pair) list() string {
	s := ""
	for _, ev := range p.events {
		s += fmt.Sprintf(" %d(err %v)", ev.Kind, ev.Err)
	}
	return s
}

// open opens a connection as a plain client.
func (r *rig) open(container string, change ...func(*amqp.Open)) *pair {
	r.t.Helper()
	p := r.connect()
	o := amqp.NewOpen(container)
	for _, f := range change {
		f(o)
	}
	testkit.Must(r.t, p.cl.Open(*o))
	p.find(engine.Opened)
	return p
}

// resumableClient makes an Open look like that of OncemQ's own client.
func resumableClient(nonce byte, attempt uint32) func(*amqp.Open) {
	return func(o *amqp.Open) {
		o.DesiredCapabilities = []message.Symbol{amqp.CapOncemqClient}
		o.Properties = message.Map{
			{Key: amqp.PropProduct, Value: "oncemq"},
			{Key: amqp.PropNonce, Value: message.UUID{nonce}},
			{Key: amqp.PropAttempt, Value: attempt},
		}
	}
}

func (p *pair) begin(change ...func(*amqp.Begin)) *engine.Session {
	p.r.t.Helper()
	b := amqp.NewBegin()
	for _, f := range change {
		f(b)
	}
	s, err := p.cl.Begin(*b)
	testkit.Must(p.r.t, err)
	p.find(engine.SessionBegun)
	return s
}

// resumable makes a Begin resume the session id, or open a resumable one if id is nil.
func resumable(nonce byte, id []byte) func(*amqp.Begin) {
	return func(b *amqp.Begin) {
		b.DesiredCapabilities = []message.Symbol{amqp.CapOncemqSession}
		b.Properties = message.Map{{Key: amqp.PropSession, Value: nil}, {Key: amqp.PropNonce, Value: message.UUID{nonce}}}
		if id != nil {
			b.Properties[0].Value = id
		}
	}
}

func sessionID(s *engine.Session) []byte {
	v, _ := s.Remote().Properties.Lookup(string(amqp.PropSession))
	id, _ := v.([]byte)
	return id
}

var allOutcomes = []message.Symbol{
	amqp.OutcomeAccepted, amqp.OutcomeRejected, amqp.OutcomeReleased, amqp.OutcomeModified,
}

// attach attaches a link, and returns it with the event of the answer.
func (p *pair) attach(s *engine.Session, a *amqp.Attach) (*engine.Link, engine.Event) {
	p.r.t.Helper()
	l, err := s.Attach(*a)
	testkit.Must(p.r.t, err)
	return l, p.find(engine.LinkAttached)
}

// attachWith applies the changes to a, attaches the link, and fails the test if the broker refuses it.
func (p *pair) attachWith(s *engine.Session, a *amqp.Attach, change []func(*amqp.Attach)) *engine.Link {
	p.r.t.Helper()
	for _, f := range change {
		f(a)
	}
	l, ev := p.attach(s, a)
	if ev.Refused {
		p.r.t.Fatalf("refused: %v", p.find(engine.LinkDetached).Err)
	}
	return l
}

func senderAttach(name, address string) *amqp.Attach {
	a := amqp.NewAttach(name, amqp.RoleSender)
	a.Source = &amqp.Source{Outcomes: allOutcomes}
	a.Target = &amqp.Target{}
	if address != "" {
		a.Target.Address = message.Some(address)
	}
	return a
}

func (p *pair) sender(s *engine.Session, address string, change ...func(*amqp.Attach)) *engine.Link {
	p.r.t.Helper()
	a := senderAttach(fmt.Sprintf("s-%s-%d", address, len(p.output)), address)
	l := p.attachWith(s, a, change)
	p.r.pump()
	return l
}

func receiverAttach(name, address string) *amqp.Attach {
	a := amqp.NewAttach(name, amqp.RoleReceiver)
	a.SenderSettleMode = amqp.SenderSettleUnsettled
	a.Source = &amqp.Source{Address: message.Some(address), Outcomes: allOutcomes}
	a.Target = &amqp.Target{}
	return a
}

func (p *pair) receiver(s *engine.Session, address string, credit uint32, change ...func(*amqp.Attach)) *engine.Link {
	p.r.t.Helper()
	a := receiverAttach(fmt.Sprintf("r-%s-%d", address, len(p.output)), address)
	l := p.attachWith(s, a, change)
	if credit > 0 {
		testkit.Must(p.r.t, l.SetCredit(credit, false))
	}
	return l
}

// text returns a message with a text body.
func text(s string) []byte { return message.AppendAMQPValue(nil, s) }

var tags uint64

func (p *pair) send(l *engine.Link, t engine.Transfer) *engine.Delivery {
	p.r.t.Helper()
	if t.Tag == nil {
		tags++
		t.Tag = []byte(fmt.Sprint("t", tags))
	}
	d, err := l.Send(t)
	testkit.Must(p.r.t, err)
	return d
}

func (p *pair) sendText(l *engine.Link, texts ...string) (ds []*engine.Delivery) {
	p.r.t.Helper()
	for _, s := range texts {
		if l.Credit() == 0 {
			p.r.pump()
		}
		ds = append(ds, p.send(l, engine.Transfer{Payload: [][]byte{text(s)}}))
	}
	p.r.pump()
	return ds
}

// got is a message as a client received it.
type got struct {
	d    *engine.Delivery
	text string
	head message.Header
}

// received removes the pending Received events, and returns their messages.
func (p *pair) received() (all []got) {
	p.r.t.Helper()
	p.r.pump()
	rest := p.events[:0:0]
	for _, ev := range p.events {
		if ev.Kind != engine.Received {
			rest = append(rest, ev)
			continue
		}
		g := got{d: ev.Delivery}
		s, err := message.ParseSections(ev.Delivery.Payload, message.Limits{})
		if err != nil {
			p.r.t.Fatalf("a bad message came: %v", err)
		}
		g.head, _ = message.DecodeHeader(s.Header)
		if v, err := s.Value(message.Limits{}); err == nil {
			g.text, _ = v.(string)
		}
		all = append(all, g)
	}
	p.events = rest
	return all
}

// texts joins the bodies of messages.
func texts(all []got) string {
	s := ""
	for _, g := range all {
		if s != "" {
			s += " "
		}
		s += g.text
	}
	return s
}

func (p *pair) want(want string) []got {
	p.r.t.Helper()
	all := p.received()
	if g := texts(all); g != want {
		p.r.t.Fatalf("received %q, want %q", g, want)
	}
	return all
}

func wantState[S amqp.DeliveryState](t testing.TB, d *engine.Delivery, settled bool) S {
	t.Helper()
	s, ok := d.State.(S)
	if !ok || d.Settled != settled {
		t.Fatalf("state %T %+v settled %v, want %T settled %v", d.State, d.State, d.Settled, s, settled)
	}
	return s
}

func wantRejected(t testing.TB, d *engine.Delivery, condition message.Symbol) *amqp.Error {
	t.Helper()
	s, ok := d.State.(*amqp.Rejected)
	if !ok || s.Error == nil || s.Error.Condition != condition {
		t.Fatalf("state %T %+v, want rejected %s", d.State, d.State, condition)
	}
	return s.Error
}

// wantDetached checks that the broker detaches l with the given condition.
func (p *pair) wantDetached(l *engine.Link, condition message.Symbol) {
	p.r.t.Helper()
	ev := p.find(engine.LinkDetached)
	if ev.Link != l || ev.Err == nil || ev.Err.AMQP.Condition != condition {
		p.r.t.Fatalf("detached: link %v err %v, want %s", ev.Link == l, ev.Err, condition)
	}
}

// depth returns a queue's number of messages and of messages in flight, as "depth/inflight".
func (r *rig) depth(queue string) string {
	q, ok := r.log.Machine.Queue(queue)
	if !ok {
		return "none"
	}
	return fmt.Sprintf("%d/%d", q.Depth, q.InFlight)
}

func (r *rig) wantDepth(queue, want string) {
	r.t.Helper()
	r.pump()
	if d := r.depth(queue); d != want {
		r.t.Fatalf("queue %s holds %s, want %s", queue, d, want)
	}
}

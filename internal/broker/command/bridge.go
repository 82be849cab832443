package command

// A bridge moves messages from a source to a target; internal/bridge/README.md explains the protocol. Everything in
// this file needs feature level 4, and EffectQueue answers its commands.

// BridgePrincipal is the user as which a bridge connects to its own cluster. Nobody can log in under this name,
// because SASLprep replaces the no-break space in it.
const BridgePrincipal = "internal\u00a0bridge"

// CondDiverged refuses a bridge whose two ends no longer agree on what has crossed.
const CondDiverged = "oncemq:bridge:diverged"

// CondOtherCluster refuses a bridge whose hosts no longer belong to the cluster that has its end.
const CondOtherCluster = "oncemq:bridge:other-cluster"

// BridgeIDAnnotation is the delivery annotation that holds the duplicate ID of a message from another kind of broker.
const BridgeIDAnnotation = "x-opt-oncemq-duplicate-id"

// BridgeEnd is the source or the target of a bridge.
type BridgeEnd struct {
	// Hosts are the host:port addresses of another broker. There are none if the end is in this cluster.
	Hosts   []string
	TLS     bool
	Address string
	Topic   bool
}

// Local reports whether the end is in the cluster that runs the bridge.
func (e *BridgeEnd) Local() bool { return len(e.Hosts) == 0 }

// Secret is a password that formats as a placeholder.
type Secret string

// String hides the password.
func (Secret) String() string { return "(hidden)" }

// GoString hides the password.
func (s Secret) GoString() string { return s.String() }

// MarshalText hides the password.
func (s Secret) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// Bridge is the configuration of a bridge. At most one of its ends is on another broker.
type Bridge struct {
	Name     string
	From, To BridgeEnd
	Selector string
	// User and Password log in to the other broker. CA holds the PEM certificates that sign its own.
	User     string
	Password Secret
	CA       string
	// SecretName names the file from which each node reads the password, in place of Password. It needs level 5.
	SecretName string
	// AllowCleartext permits sending the password without TLS. UntilEmpty ends the bridge when its source is empty.
	AllowCleartext, UntilEmpty bool
	// RequireBody leaves a message without a body in ActiveMQ Classic, because it may be a BlobMessage that would lose
	// its URL. It needs level 5.
	RequireBody bool

	// The following fields need feature level 6.

	// SkipRoutes stores messages in a local target itself, whatever its routes.
	SkipRoutes bool
	// TextAsBytes sends a body that is one string or binary value as a data section.
	TextAsBytes bool
	// Subscription, if set, names the one durable subscription of a local target that gets the messages.
	Subscription string

	// The following fields need feature level 7.

	// SourceKeepsRejected is an operator's word that another kind of source makes a dead letter of a rejected message.
	SourceKeepsRejected bool
	// AwaitTarget keeps another OncemQ cluster from creating the target, and lets a plain name be a topic there.
	AwaitTarget bool
}

func (b *Bridge) level() uint32 {
	switch {
	case b.SourceKeepsRejected || b.AwaitTarget:
		return Level7
	case b.SkipRoutes || b.TextAsBytes || b.Subscription != "":
		return Level6
	case b.SecretName != "" || b.RequireBody:
		return Level5
	}
	return Level4
}

// AppendBridge appends the stored form of b, which must be the end of its value.
func AppendBridge(dst []byte, b *Bridge) []byte { return b.appendTail(b.append(dst)) }

// appendTail appends the optional fields, which end a command or a stored value.
func (b *Bridge) appendTail(dst []byte) []byte {
	if b.level() >= Level6 {
		dst = appendBool(appendString(dst, b.SecretName), b.RequireBody)
		dst = appendBool(appendBool(dst, b.SkipRoutes), b.TextAsBytes)
		dst = appendString(dst, b.Subscription)
		if b.level() == Level6 {
			return dst
		}
		return appendBool(appendBool(dst, b.SourceKeepsRejected), b.AwaitTarget)
	}
	if b.RequireBody {
		return appendBool(appendString(dst, b.SecretName), true)
	}
	if b.SecretName == "" {
		return dst
	}
	return appendString(dst, b.SecretName)
}

func (b *Bridge) decodeTail(r *reader) {
	if r.more() {
		b.SecretName = r.Text()
		r.needed(b.SecretName != "" || r.more())
	}
	if r.more() {
		b.RequireBody = r.bool()
		r.needed(b.RequireBody || r.more())
	}
	if r.more() {
		b.SkipRoutes = r.bool()
		b.TextAsBytes = r.bool()
		b.Subscription = r.Text()
		r.needed(b.level() == Level6 || r.more())
	}
	if r.more() {
		b.SourceKeepsRejected = r.bool()
		b.AwaitTarget = r.bool()
		r.needed(b.level() == Level7)
	}
}

func (b *Bridge) append(dst []byte) []byte {
	dst = appendString(dst, b.Name)
	for _, e := range []*BridgeEnd{&b.From, &b.To} {
		dst = appendUint(dst, uint64(len(e.Hosts)))
		for _, host := range e.Hosts {
			dst = appendString(dst, host)
		}
		dst = appendBool(appendString(appendBool(dst, e.TLS), e.Address), e.Topic)
	}
	for _, text := range []string{b.Selector, b.User, string(b.Password), b.CA} {
		dst = appendString(dst, text)
	}
	return appendBool(appendBool(dst, b.AllowCleartext), b.UntilEmpty)
}

// DecodeBridge reads what AppendBridge wrote. Errors wrap ErrEncoding.
func DecodeBridge(src []byte) (Bridge, error) {
	r := newReader(src)
	b := r.bridge()
	b.decodeTail(&r)
	return b, r.End()
}

func (r *reader) bridge() (b Bridge) {
	b.Name = r.Text()
	for _, e := range []*BridgeEnd{&b.From, &b.To} {
		for range r.Count(1) {
			e.Hosts = append(e.Hosts, r.Text())
		}
		e.TLS = r.bool()
		e.Address = r.Text()
		e.Topic = r.bool()
	}
	b.Selector = r.Text()
	b.User = r.Text()
	b.Password = Secret(r.Text())
	b.CA = r.Text()
	b.AllowCleartext, b.UntilEmpty = r.bool(), r.bool()
	return b
}

// BridgeState is what a bridge is doing. The values are stored.
type BridgeState uint8

// The states. A node works for the bridge in those up to BridgeRemoving.
const (
	BridgeConnecting BridgeState = iota
	BridgeRunning
	BridgeBlocked // an end refuses the bridge, or takes or gives no messages now
	BridgePausing // its ends have yet to agree on the messages that were in flight
	BridgeRemoving
	BridgePaused
	BridgeDone    // its source was empty, and UntilEmpty is set
	BridgeHalted  // its ends disagree on what has crossed, or its source cannot deliver a message
	BridgeRemoved // only in a report, which then deletes the bridge
)

// Active reports whether a node works for a bridge in this state.
func (s BridgeState) Active() bool { return s <= BridgeRemoving }

// String returns the name that operators see.
func (s BridgeState) String() string {
	return [...]string{
		"connecting", "running", "blocked", "pausing", "removing", "paused", "done", "halted", "removed",
	}[min(s, BridgeRemoved)]
}

// BridgePut creates a bridge, or changes how it connects. Without a password or a secret, a bridge keeps the stored
// password of its user. The answer's Existed tells which happened.
type BridgePut struct {
	Request uint64
	Bridge  Bridge
	Filter  []byte // the parsed selector
	OnlyNew bool   // refuse to change an existing bridge
}

// KindBridgePut is the kind of BridgePut.
const KindBridgePut Kind = 56

func init() { register[BridgePut]() }

// Header implements Command.
func (c *BridgePut) Header() Header {
	return Header{Kind: KindBridgePut, Level: Level4, From: FromNode, Request: &c.Request, Answer: EffectQueue}
}

func (c *BridgePut) append(dst []byte) []byte {
	dst = c.Bridge.append(appendUint(dst, c.Request))
	dst = appendBool(appendBytes(dst, c.Filter), c.OnlyNew)
	return c.Bridge.appendTail(dst)
}

func (c *BridgePut) decode(r *reader) {
	*c = BridgePut{Request: r.Uint(), Bridge: r.bridge(), Filter: r.Bytes(), OnlyNew: r.bool()}
	c.Bridge.decodeTail(r)
}

func (c *BridgePut) level() uint32 { return c.Bridge.level() }

// BridgeAction is what an operator does to a bridge.
type BridgeAction uint8

// The actions.
const (
	BridgePause BridgeAction = iota
	BridgeResume
	// BridgeReset lets a halted bridge go on as a new generation. Messages that were in flight cross again.
	BridgeReset
	// BridgeRemove deletes a bridge once its ends agree on the messages in flight. BridgeDelete does not wait for that.
	BridgeRemove
	BridgeDelete
	// BridgeRelease forgets another cluster's bridge, and returns the messages that it holds here. From level 5 on
	// it also deletes its subscription.
	BridgeRelease
)

// BridgeChange applies an action to a bridge.
type BridgeChange struct {
	Request uint64
	// Name is that of the bridge or, for BridgeRelease, the one that it claims its ends under.
	Name   string
	Action BridgeAction
}

// KindBridgeChange is the kind of BridgeChange.
const KindBridgeChange Kind = 57

func init() { register[BridgeChange]() }

// Header implements Command.
func (c *BridgeChange) Header() Header {
	return Header{Kind: KindBridgeChange, Level: Level4, From: FromNode, Request: &c.Request, Answer: EffectQueue}
}

func (c *BridgeChange) append(dst []byte) []byte {
	return append(appendString(appendUint(dst, c.Request), c.Name), byte(c.Action))
}

func (c *BridgeChange) decode(r *reader) {
	*c = BridgeChange{r.Uint(), r.Text(), BridgeAction(r.Byte())}
}

// BridgeReport is the word of the node that runs a bridge. It is ignored if the bridge has another revision by now, or
// a later run has claimed one of its ends.
type BridgeReport struct {
	Request       uint64
	Name          string
	Revision, Run uint64
	State         BridgeState
	Error         string // the latest error, or empty if there is no new one
	// Peer is zero unless a run has reached the other broker. It needs level 5.
	Peer BridgePeer
	// Attempt needs a Peer, and level 6.
	Attempt AttemptKind
}

func (c *BridgeReport) level() uint32 {
	if c.Attempt != NoAttempt {
		return Level6
	}
	if c.Peer.Kind != PeerUnknown {
		return Level5
	}
	return Level4
}

// KindBridgeReport is the kind of BridgeReport.
const KindBridgeReport Kind = 58

func init() { register[BridgeReport]() }

// Header implements Command.
func (c *BridgeReport) Header() Header {
	return Header{Kind: KindBridgeReport, Level: Level4, From: FromNode, Request: &c.Request, Answer: EffectQueue}
}

func (c *BridgeReport) append(dst []byte) []byte {
	dst = appendUint(appendUint(appendString(appendUint(dst, c.Request), c.Name), c.Revision), c.Run)
	dst = c.Peer.Append(appendString(append(dst, byte(c.State)), c.Error))
	if c.Attempt == NoAttempt {
		return dst
	}
	return append(dst, byte(c.Attempt))
}

func (c *BridgeReport) decode(r *reader) {
	*c = BridgeReport{
		Request: r.Uint(), Name: r.Text(), Revision: r.Uint(), Run: r.Uint(), State: BridgeState(r.Byte()),
		Error: r.Text(), Attempt: NoAttempt,
	}
	if r.more() {
		c.Peer = ReadBridgePeer(&r.Reader)
	}
	if r.more() {
		c.Attempt = AttemptKind(r.Byte())
		r.needed(c.Attempt != NoAttempt)
	}
}

// BridgeClaim makes a link the source or the target of a bridge, and fences all earlier runs of that bridge. At the
// source it also decides the deliveries that the previous run left. The answer's Number is the number of the last
// message that the target has, and its Detail is the ID of the cluster, a [16]byte.
type BridgeClaim struct {
	Conn    ConnID
	Request uint64
	// Link is the consumer if this end is the source, and 0 if it is the target.
	Link uint32
	// Name identifies the bridge among all that the connection's user has.
	Name string
	// Generation rises when the bridge is created or reset, and Run with each attempt to connect within a generation.
	Generation, Run uint64
	// Numbered is set if both ends are OncemQ clusters. At the source, Last is then the target's answer.
	Numbered bool
	Last     uint64
	// Final makes this end forget the bridge.
	Final bool

	// The following fields need feature level 5.

	// Key, if not zero, finds the bridge's claim even if another user has made it, and gives it to this one.
	Key BridgeKey
	// Cluster, if not zero, is the cluster in which this generation has claimed the end before.
	Cluster [16]byte
}

func (c *BridgeClaim) level() uint32 {
	if !c.Key.IsZero() || c.Cluster != [16]byte{} {
		return Level5
	}
	return Level4
}

// KindBridgeClaim is the kind of BridgeClaim.
const KindBridgeClaim Kind = 59

func init() { register[BridgeClaim]() }

// Header implements Command.
func (c *BridgeClaim) Header() Header {
	return Header{
		Kind: KindBridgeClaim, Level: Level4, From: FromConn, Conn: c.Conn,
		Request: &c.Request, Answer: EffectQueue,
	}
}

func (c *BridgeClaim) append(dst []byte) []byte {
	dst = appendString(appendUint(appendUint(appendUint(dst, uint64(c.Conn)), c.Request), uint64(c.Link)), c.Name)
	dst = appendBool(appendUint(appendUint(dst, c.Generation), c.Run), c.Numbered)
	dst = appendBool(appendUint(dst, c.Last), c.Final)
	if c.level() == Level4 {
		return dst
	}
	return append(append(dst, c.Key[:]...), c.Cluster[:]...)
}

func (c *BridgeClaim) decode(r *reader) {
	*c = BridgeClaim{
		Conn: ConnID(r.Uint()), Request: r.Uint(), Link: r.uint32(), Name: r.Text(), Generation: r.Uint(), Run: r.Uint(),
		Numbered: r.bool(), Last: r.Uint(), Final: r.bool(),
	}
	if r.more() {
		r.Fill(c.Key[:])
		r.Fill(c.Cluster[:])
		r.needed(c.level() == Level5)
	}
}

// BridgeStep places a Send in the sequence of the bridge whose target its connection has claimed. The send is refused
// unless After is the number of the last message that the target has. The zero value marks an ordinary send.
type BridgeStep struct{ After, Number uint64 }

func (s BridgeStep) append(dst []byte) []byte {
	if s.Number == 0 {
		return dst
	}
	return appendUint(appendUint(dst, s.After), s.Number)
}

func (r *reader) bridgeStep() (s BridgeStep) {
	if r.more() {
		s = BridgeStep{r.Uint(), r.Uint()}
		r.needed(s.Number != 0)
	}
	return s
}

func (c *Send) level() uint32 {
	if c.Step.Number != 0 {
		return Level4
	}
	return Level1
}

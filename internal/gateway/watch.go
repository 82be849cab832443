package gateway

import (
	"cmp"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// Stats holds the gauges and counters of a node's connections.
type Stats struct {
	Sessions, Senders, Receivers, Transactions int64
	// Received and Rejected count messages. Starved counts how often a producer began to wait for credit.
	Received, Rejected, Starved int64
}

const statsFields = 7

func (c *Stats) fields() [statsFields]*int64 {
	return [...]*int64{&c.Sessions, &c.Senders, &c.Receivers, &c.Transactions, &c.Received, &c.Rejected, &c.Starved}
}

// Stats returns the node's statistics, which can lag by one turn of each connection.
func (n *Node) Stats() (c Stats) {
	for i, field := range c.fields() {
		*field = n.stats[i].Load()
	}
	return c
}

// tally holds one connection's Stats, and the part of them that has been added to the node's.
type tally struct {
	Stats
	counted [statsFields]int64
}

// count updates the node's Stats. It runs once per turn, not for each message.
func (c *Conn) count() {
	x := &c.stats
	x.Sessions, x.Transactions = int64(len(c.sessions)), int64(len(c.txs.byID))
	x.Senders, x.Receivers = int64(len(c.in.producers)), int64(len(c.out.consumers))
	if c.phase == phaseOver {
		x.Sessions = 0
		x.Senders = 0
		x.Receivers = 0
		x.Transactions = 0
	}
	for i, field := range x.fields() {
		if *field != x.counted[i] {
			c.node.stats[i].Add(*field - x.counted[i])
			x.counted[i] = *field
		}
	}
}

// Usage is what a connection holds at one moment. Tests use it to find leaks.
type Usage struct {
	Producers, Consumers, Transactions int
	// Awaited counts the answers that the client waits for.
	Awaited int
	// SendBytes is the size of the messages in the log that are not applied, and TxBytes of those in transactions.
	SendBytes, TxBytes int
}

// Usage returns what the connection holds.
func (e *Endpoint) Usage() Usage {
	c := &e.c
	return Usage{
		Producers: len(c.in.producers), Consumers: len(c.out.consumers), Transactions: len(c.txs.byID),
		Awaited: c.requests.due, SendBytes: c.in.unapplied, TxBytes: c.txs.bytes,
	}
}

// Activity lists what connections have open, which only their node knows. The caller owns its slices and maps.
type Activity struct {
	Connections  []ConnInfo
	Sessions     []SessionInfo
	Links        []LinkInfo
	Transactions []TxInfo
}

// ConnInfo describes a connection. The gateway sets only Conn and Name; the rest is for the owner of the socket.
type ConnInfo struct {
	Conn command.ConnID
	// Name is the printable form of Hello.Name.
	Name string
	// Address is the client's host and port, and Since when the socket was accepted.
	Address string
	Since   time.Time
	// BytesIn and BytesOut count the protocol's bytes after the login, without those of TLS and WebSocket.
	BytesIn, BytesOut uint64
	// TLS, Certificate and Login are as in the admin API's list of connections.
	TLS, Certificate, Login string
	// Password identifies the local user's password with which it has logged in, or is 0.
	Password uint64
}

// ClientName returns the printable form of Hello.Name.
func (e *Endpoint) ClientName() string { return e.c.name }

// maxNameBytes limits the name that a client gives itself.
const maxNameBytes = 255

// printableName returns a copy of the start of a client's name, without anything that a terminal would act on.
func printableName(name string) string {
	start := strings.ToValidUTF8(name[:min(len(name), maxNameBytes)], "")
	return strings.Clone(strings.Map(func(r rune) rune {
		if unicode.IsGraphic(r) {
			return r
		}
		return '?'
	}, start))
}

// Owner identifies a session and its connection.
type Owner struct {
	Conn                   command.ConnID
	Principal, ContainerID string
	Channel                uint16
}

// SessionInfo describes a session. Resumes means that it outlives its connection.
type SessionInfo struct {
	Owner
	Links, Transactions int
	Resumes             bool
}

// LinkInfo describes a producer or consumer.
type LinkInfo struct {
	Owner
	// Role is the client's: sender, receiver or browser.
	Name, Role, Address string
	// Credit and Unsettled count messages.
	Credit, Unsettled int
	// Blocked means that a producer gets no more credit for now.
	Blocked bool
}

// TxInfo describes an undecided transaction.
type TxInfo struct {
	Owner
	// ID is zero if the outcome is not recorded.
	ID command.TxID
	// Reason explains why the transaction can no longer commit, or is empty.
	Reason    string
	Age, Idle time.Duration
	// Sends and Holds count, by address, the messages that it will store and those that it has settled.
	Sends, Holds map[string]int
}

// Activity lists what the connection has open.
func (e *Endpoint) Activity(now time.Time) (a Activity) {
	c := &e.c
	if c.phase != phaseOpen {
		return a
	}
	a.Connections = []ConnInfo{{Conn: c.id, Name: c.name}}
	links := map[*Session]int{}
	txs := map[*Session]int{}
	addresses := map[command.Incarnation]string{}
	link := func(s *Session, port LinkPort, name, role, address string, blocked bool) {
		links[s]++
		a.Links = append(a.Links, LinkInfo{
			Owner: s.owner(), Name: name, Role: role, Address: address, Credit: int(port.Credit()),
			Unsettled: port.Unsettled(), Blocked: blocked,
		})
	}
	for _, p := range inOrder(c.in.producers) {
		addresses[p.inc] = p.address
		link(p.s, p.port, p.name, "sender", p.address, p.credit.waiting)
	}
	for _, k := range inOrder(c.out.consumers) {
		switch {
		case k.Detached():
		case k.browser != nil:
			link(k.s, k.port, k.name, "browser", k.browser.query.Queue, false)
		default:
			link(k.s, k.port, k.name, "receiver", k.address, false)
		}
	}
	for _, t := range c.txs.byID {
		txs[t.s]++
		a.Transactions = append(a.Transactions, t.info(addresses, now))
	}
	slices.SortFunc(a.Transactions, func(x, y TxInfo) int { return cmp.Compare(y.Age, x.Age) })
	for _, s := range c.sessions {
		a.Sessions = append(a.Sessions, SessionInfo{s.owner(), links[s], txs[s], s.Resumable()})
	}
	return a
}

func (s *Session) owner() Owner {
	return Owner{s.c.id, s.c.opts.Principal, cmp.Or(s.c.claimedID, s.c.clientID), s.port.Channel()}
}

func (t *Tx) info(addresses map[command.Incarnation]string, now time.Time) TxInfo {
	x := TxInfo{
		Owner: t.s.owner(), ID: t.recordID(), Reason: t.cause.Reason, Age: now.Sub(t.began), Idle: now.Sub(t.used),
		Sends: map[string]int{}, Holds: map[string]int{},
	}
	for i := range t.sends {
		send := &t.sends[i]
		x.Sends[cmp.Or(send.Address, addresses[send.Target], t.closedAddresses[send.Target])]++
	}
	for _, d := range t.deliveries {
		x.Holds[d.k.address]++
	}
	return x
}

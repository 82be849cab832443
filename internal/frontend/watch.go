package frontend

import (
	"cmp"
	"slices"
	"time"

	"github.com/oncemq/oncemq/internal/command"
	"github.com/oncemq/oncemq/internal/engine"
)

// Census counts what the connections of a node have now, and what they have had.
type Census struct {
	Sessions, Senders, Receivers, Transactions int64
	// Received and Rejected count messages, Starved how often a sender began to wait for credit.
	Received, Rejected, Starved int64
}

func (c *Census) fields() [censusFields]*int64 {
	return [...]*int64{&c.Sessions, &c.Senders, &c.Receivers, &c.Transactions, &c.Received, &c.Rejected, &c.Starved}
}

const censusFields = 7

// Census may be a turn of each connection old.
func (n *Node) Census() (c Census) {
	for i, field := range c.fields() {
		*field = n.census[i].Load()
	}
	return c
}

// count brings this connection's part of the node's Census up to date: once a turn, not for each message.
func (c *Conn) count() {
	x := &c.census
	x.Sessions, x.Senders, x.Receivers, x.Transactions = int64(len(c.sessions)), int64(len(c.producers)), int64(len(c.consumers)), int64(len(c.txs))
	if c.phase == phaseOver {
		x.Sessions, x.Senders, x.Receivers, x.Transactions = 0, 0, 0, 0
	}
	for i, field := range x.fields() {
		if *field != c.counted[i] {
			c.node.census[i].Add(*field - c.counted[i])
			c.counted[i] = *field
		}
	}
}

// Activity is what connections have open, which only their home knows. Its slices and maps are new.
type Activity struct {
	Sessions     []SessionInfo
	Links        []LinkInfo
	Transactions []TxInfo
}

// Owner says in which session of whose connection something is.
type Owner struct {
	Conn                   command.ConnID
	Principal, ContainerID string
	Channel                uint16
}

// SessionInfo is a session, with how many links and transactions it has. Resumes: it outlives its connection.
type SessionInfo struct {
	Owner
	Links, Transactions int
	Resumes             bool
}

// LinkInfo is a link. Role is the client's: sender, receiver or browser. Credit and Unsettled count messages. Blocked: a sender that is given no more credit now.
type LinkInfo struct {
	Owner
	Name, Role, Address string
	Credit, Unsettled   int
	Blocked             bool
}

// TxInfo is an undecided transaction. ID is zero where nobody can ask for its outcome; Reason is why it can't commit any more, if so.
type TxInfo struct {
	Owner
	ID        command.TxID
	Reason    string
	Age, Idle time.Duration
	// Sends and Holds count by address the messages that it will store, and those that it has settled. Sends of a link that has ended count under "".
	Sends, Holds map[string]int
}

// Activity is this connection's.
func (c *Conn) Activity(now time.Time) (a Activity) {
	if c.phase != phaseOpen {
		return a
	}
	owner := func(s *session) Owner {
		return Owner{c.id, c.opts.Principal, c.eng.Remote().ContainerID, s.eng.Channel()}
	}
	links, txs, names := map[*session]int{}, map[*session]int{}, map[command.Incarnation]string{}
	link := func(s *session, l *engine.Link, role, address string, blocked bool) {
		links[s]++
		a.Links = append(a.Links, LinkInfo{owner(s), l.Name(), role, address, int(l.Credit()), l.Unsettled(), blocked})
	}
	for _, p := range inOrder(c.producers) {
		names[p.inc] = p.address
		link(p.s, p.link, "sender", p.address, p.waits)
	}
	for _, k := range inOrder(c.consumers) {
		switch {
		case k.detached:
		case k.cursor != nil:
			link(k.s, k.link, "browser", k.cursor.ask.Queue, false)
		default:
			link(k.s, k.link, "receiver", k.address, false)
		}
	}
	for _, t := range c.txs {
		txs[t.home]++
		x := TxInfo{owner(t.home), t.record(), t.reason, now.Sub(t.began), now.Sub(t.used), map[string]int{}, map[string]int{}}
		for i := range t.sends {
			x.Sends[cmp.Or(t.sends[i].Address, names[t.sends[i].Target])]++
		}
		for _, o := range t.outs {
			x.Holds[o.k.address]++
		}
		a.Transactions = append(a.Transactions, x)
	}
	slices.SortFunc(a.Transactions, func(x, y TxInfo) int { return cmp.Compare(y.Age, x.Age) })
	for _, s := range c.sessions {
		a.Sessions = append(a.Sessions, SessionInfo{owner(s), links[s], txs[s], !s.id.IsZero()})
	}
	return a
}

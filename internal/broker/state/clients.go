package state

import (
	"fmt"
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// clientTable lists the open connections and the clients that they belong to. sessionTable opens and ends them.
type clientTable struct {
	writer  *writer
	entry   *entry
	cluster *clusterState
	access  *accessControl

	conns   map[command.ConnID]*conn
	byKey   map[clientKey]*client
	connsOf map[string]uint32     // the number of connections, by principal
	claims  map[clientKey][]*conn // the connections that have claimed a client ID, by id

	dirty dirtyClients
}

// dirtyClients lists what the current entry has changed in clientTable, for flush to write.
type dirtyClients struct {
	conns []*conn
}

// clientKey names a client: what outlives a connection belongs to it [1.5].
type clientKey struct{ principal, container string }

// client is what a client has here. It is derived: nothing of it is stored.
type client struct {
	key      clientKey
	conns    []*conn // live, by id
	sessions map[clientNonce]*session
	windows  map[windowKey]*window
	grace    []*session // without a connection, deliveries reserved; by id
}

// clientNonce is a session's key within its client: nonce of the client process, and
// of the opening.
type clientNonce struct{ process, open [16]byte }

// conn is a live connection [1.4].
type conn struct {
	object
	id       command.ConnID
	node     command.NodeID
	epoch    command.Epoch
	local    uint64
	client   *client
	account  *account // of its user
	nonce    [16]byte
	attempt  uint32
	sole     bool
	protocol command.Protocol
	// identity is what subscriptions and no-local know it by: its client's key, or a claimed client ID in its place.
	identity clientKey
	claim    claim
	links    map[uint32]*link
	senders  map[uint32]*sender
	attached map[uint32]*attachment // of links with resend windows
	sessions []*session             // open on it, by id
	// temporary are its temporary queues, by incarnation.
	temporary []*address
	// held are the subscriptions that it keeps alive, by id.
	held []*subscription
}

func refusal(condition, format string, args ...any) *command.Refusal {
	return &command.Refusal{Condition: condition, Description: fmt.Sprintf(format, args...)}
}

var noNonce [16]byte

// client finds or makes a client.
func (ct *clientTable) client(k clientKey) *client {
	cl := ct.byKey[k]
	if cl == nil {
		cl = &client{key: k}
		ct.byKey[k] = cl
	}
	return cl
}

// releaseClient forgets a client that has nothing here.
func (ct *clientTable) releaseClient(cl *client) {
	if len(cl.conns) == 0 && len(cl.sessions) == 0 && len(cl.windows) == 0 {
		delete(ct.byKey, cl.key)
	}
}

func (ct *clientTable) addConn(c *conn) {
	c.links, c.senders = make(map[uint32]*link), make(map[uint32]*sender)
	c.account = ct.access.accounts.of(c.client.key.principal)
	c.identity = c.client.key
	ct.conns[c.id] = c
	ct.connsOf[c.client.key.principal]++
	ct.byKey[c.client.key] = c.client          // supersede may have released it
	c.client.conns = append(c.client.conns, c) // ids rise
}

// endCause says how a connection ended, as state sees it.
type endCause uint8

const (
	endClosed   endCause = 1 + iota // the client closed it
	endReset                        // the client's side broke it: grace 5 s
	endLost                         // silence: grace 60 s
	endForced                       // its home's decision: grace 60 s
	endHomeLost                     // its home, or any report of it, is lost
)

// Grace periods in ms of running time (C6), and the retention of outcomes and results
// in ms of civil time (C2).
const (
	graceLost  = 60_000
	graceReset = 5_000
	retention  = 24 * 60 * 60 * 1000
)

func (c endCause) rule() endRule {
	switch c {
	case endClosed:
		return ruleClosed
	case endHomeLost:
		return ruleHomeLost
	case endForced:
		return ruleForced
	default:
		return ruleConnLost
	}
}

func (c endCause) grace() int64 {
	switch c {
	case endClosed:
		return 0
	case endReset:
		return graceReset
	default:
		return graceLost
	}
}

// removeConn undoes addConn, once the links and sessions have left the connection.
func (ct *clientTable) removeConn(c *conn) {
	delete(ct.conns, c.id)
	ct.dropClaim(c)
	cl := c.client
	if ct.connsOf[cl.key.principal]--; ct.connsOf[cl.key.principal] == 0 {
		delete(ct.connsOf, cl.key.principal)
	}
	cl.conns = slices.DeleteFunc(cl.conns, func(x *conn) bool { return x == c })
	ct.releaseClient(cl)
	c.gone = true
	ct.markConn(c)
}

// tooManyConns refuses a connection above its user's limit. One that takes the place of its client's former one is none
// more.
func (ct *clientTable) tooManyConns(c *command.ConnOpen) *command.Refusal {
	a := ct.access.granted[c.Principal]
	if a == nil || a.Limits.Connections == 0 || ct.connsOf[c.Principal] < a.Limits.Connections {
		return nil
	}
	cl := ct.byKey[clientKey{c.Principal, c.ContainerID}]
	if cl != nil && c.Nonce != noNonce &&
		slices.ContainsFunc(cl.conns, func(old *conn) bool { return old.nonce == c.Nonce }) {
		return nil
	}
	return refusal(command.CondLimit,
		"user %q has reached its limit of %d connections: close one, or have the limit raised",
		c.Principal, a.Limits.Connections)
}

func (ct *clientTable) markConn(c *conn) {
	if c.mark() {
		ct.dirty.conns = append(ct.dirty.conns, c)
	}
}

func (ct *clientTable) flushConns() {
	d := &ct.dirty
	for _, c := range d.conns {
		ct.writer.write(&c.object, appendIDKey(ct.writer.keyBuf[:0], ct.writer.group, keyConn, uint64(c.id)), c.encode)
	}
	d.conns = emptied(d.conns)
}

// notifyDeleted tells all connections that an operator deleted a.
func (ct *clientTable) notifyDeleted(a *address) {
	why := fmt.Sprintf("the %s %q was deleted", a.routing(), a.name)
	for _, id := range sortedKeys(ct.conns) {
		e := ct.entry.emit(ct.conns[id], command.EffectAddressDeleted)
		e.Incarnation, e.Reason = a.inc, why
	}
}

// linkOf returns the link of a settlement in a transaction that c decides, or nil. A link of another user's connection
// is never found.
func (ct *clientTable) linkOf(c *conn, s *command.TxSettle) *link {
	if s.Conn == 0 {
		return c.links[s.Link]
	}
	other := ct.conns[s.Conn]
	if other != nil && (other.client.key.principal == c.client.key.principal || ct.cluster.since(command.Level4)) {
		return other.links[s.Link]
	}
	return nil
}

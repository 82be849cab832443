package state

import (
	"fmt"
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/keys"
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
	claims  map[clientKey][]*conn // the connections that have claimed a client ID, sorted by conn.id

	dirty dirtyClients
}

// dirtyClients lists what the current entry has changed in clientTable, for flush to write.
type dirtyClients struct {
	conns []*conn
}

// clientKey identifies a client across its connections: a user and a container ID.
type clientKey struct{ principal, container string }

// client collects the connections, sessions and resend windows of one clientKey. It is rebuilt on load, and not
// stored.
type client struct {
	key      clientKey
	conns    []*conn // by ID
	sessions map[clientNonce]*session
	windows  map[windowKey]*window
	grace    []*session // sessions whose grace period is running, by ID
}

// clientNonce identifies a session within its client: the nonce of the client process, and that of the request
// that opened the session.
type clientNonce struct{ process, open [16]byte }

// conn is an open client connection.
type conn struct {
	persistence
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
	// identity is the key that subscriptions and no-local filtering use. It is the client's key, with the
	// container ID replaced if the connection has claimed a client ID.
	identity clientKey
	claim    claim
	links    map[uint32]*link
	senders  map[uint32]*sender
	attached map[uint32]*attachment // sender links that have a resend window, by link number
	sessions []*session             // by ID
	// temporary lists the temporary addresses that it owns, by incarnation.
	temporary []*address
	// pinned lists the subscriptions that it keeps alive, by ID.
	pinned []*subscription
}

var noNonce [16]byte

// client returns the client with that key, and creates it if necessary.
func (ct *clientTable) client(k clientKey) *client {
	cl := ct.byKey[k]
	if cl == nil {
		cl = &client{key: k}
		ct.byKey[k] = cl
	}
	return cl
}

// releaseClient removes a client that has no connections, sessions or resend windows left.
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
	ct.byKey[c.client.key] = c.client          // sessionTable.supersede may have released it
	c.client.conns = append(c.client.conns, c) // stays sorted, because IDs rise
}

// endCause is the way in which a connection ended. It determines the grace period, and how the connection's
// deliveries are counted.
type endCause uint8

const (
	endClosed   endCause = 1 + iota // the client closed it; no grace period
	endReset                        // the client's side reset it; graceReset
	endLost                         // it fell silent; graceLost
	endForced                       // its gateway node closed it; graceLost
	endNodeLost                     // its gateway node was lost, or did not report what it had written; graceLost
)

// Durations in ms. The grace periods, in cluster uptime, are how long a disconnected client's deliveries stay
// reserved (C6). retention, in steady time, is how long outcomes and settlement results are kept (C2).
const (
	graceLost  = 60_000
	graceReset = 5_000
	retention  = 24 * 60 * 60 * 1000
)

func (c endCause) rule() endRule {
	switch c {
	case endClosed:
		return ruleClosed
	case endNodeLost:
		return ruleNodeLost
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

// tooManyConns refuses a connection that would exceed its user's limit. A connection that replaces an earlier
// one of the same process does not add to the count.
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

func (ct *clientTable) markConn(c *conn) { markDirty(&ct.dirty.conns, c, &c.persistence) }

func (ct *clientTable) flushConns() {
	d := &ct.dirty
	for _, c := range d.conns {
		ct.writer.write(&c.persistence, ct.writer.idKey(keys.Conn, uint64(c.id)), c.encode)
	}
	d.conns = resetList(d.conns)
}

// notifyDeleted tells all connections that an operator deleted a.
func (ct *clientTable) notifyDeleted(a *address) {
	why := fmt.Sprintf("the %s %q was deleted", a.routing(), a.name)
	for _, id := range sortedKeys(ct.conns) {
		e := ct.entry.emit(ct.conns[id], command.EffectAddressDeleted)
		e.Incarnation, e.Reason = a.inc, why
	}
}

// linkOf returns the link of a settlement in a transaction that c decides, or nil. The link may be on another
// connection. Below feature level 4, that connection must belong to the same user.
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

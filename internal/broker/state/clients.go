package state

import (
	"cmp"
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/compact"
	"github.com/oncemq/oncemq/internal/broker/state/keys"
)

// A connection's gateway node is the node that accepted it. An epoch is one period in which a node takes part in
// the cluster; its connections end with it. A principal is a user name, and a container ID is AMQP's name for a
// client ID. When a connection is lost, its client's deliveries stay reserved for a grace period, so that the
// client can resume.

// clientTable lists the open connections and the clients that they belong to. sessionTable opens and ends them.
type clientTable struct {
	writer  *writer
	entry   *entry
	cluster *clusterState
	access  *accessControl

	conns  map[command.ConnID]*conn
	byKey  map[clientKey]*client
	byUser compact.Groups[string, *conn] // by principal
	byRole compact.Groups[string, *conn] // by each of conn.roles
	byNode compact.Groups[command.NodeID, *conn]
	claims map[clientKey][]*conn // the connections that have claimed a client ID, sorted by conn.id
	senderIndex
	watcherIndex

	dirty dirtyClients
}

// dirtyClients lists what the current entry has changed in clientTable, for flush to write.
type dirtyClients struct {
	conns []*conn
}

// clientKey identifies a client across its connections: a user and a container ID.
type clientKey struct{ principal, container string }

// client collects the connections, sessions and resend windows of one clientKey. A resend window remembers the
// latest message-ids of one sender link. A client is rebuilt on load, and not stored.
type client struct {
	key      clientKey
	conns    []*conn // sorted by ID
	sessions map[clientNonce]*session
	windows  map[windowKey]*window
	grace    []*session // sessions whose grace period is running, sorted by ID
}

// clientNonce identifies a session within its client by two random values: one that the client process chose
// when it started, and one from the request that opened the session.
type clientNonce struct{ process, open [16]byte }

// conn is an open client connection.
type conn struct {
	persistence
	id       command.ConnID
	node     command.NodeID // its gateway node
	epoch    command.Epoch
	local    uint64 // the gateway node's own number for it
	client   *client
	account  *account // of its user
	nonce    [16]byte // identifies the client process; noNonce if it has sent none
	attempt  uint32   // rises with each connection that the process opens
	sole     bool     // the client asked to be the only connection with its container ID
	watches  bool     // it is in watcherIndex
	protocol command.Protocol
	roles    []string // those of its own credential; nil if it has its user's
	name     string   // what the client calls itself, cut to maxClientName
	// identity is the key that subscriptions and no-local filtering use. It is the client's key, with the
	// container ID replaced if the connection has claimed a client ID.
	identity clientKey
	claim    claim
	links    map[uint32]*link       // consumer links, by link number
	senders  map[uint32]*sender     // sender links that have a record, by link number
	attached map[uint32]*attachment // sender links that have a resend window, by link number
	sessions []*session             // sorted by ID
	// temporary lists the temporary addresses that the connection owns, oldest first.
	temporary []*address
	created   map[uint32][]*address // those of temporary whose creatorLink is set, by that number
	targets   []command.Incarnation // its keys in senderIndex.byTarget
	// pinned lists the subscriptions that the connection keeps alive without consumers, sorted by ID.
	pinned []*subscription
	// fenced is the number of its latest FenceDone. It is not stored, so no command may depend on it.
	fenced uint64
}

var noNonce [16]byte

// maxClientName limits conn.name, in bytes, because each record of a history repeats it.
const maxClientName = 64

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
	ct.byUser.Add(c.client.key.principal, c)
	ct.byNode.Add(c.node, c)
	ct.indexRoles(c)
	// sessionTable.supersede may have removed the client with its previous connection
	ct.byKey[c.client.key] = c.client
	c.client.conns = append(c.client.conns, c) // stays sorted, because IDs rise
}

// indexRoles lists c under its own roles.
func (ct *clientTable) indexRoles(c *conn) {
	for _, role := range c.roles {
		ct.byRole.Add(role, c)
	}
}

// endCause is the way in which a connection ended. It determines the grace period, and whether the connection's
// deliveries count as failed attempts.
type endCause uint8

const (
	endClosed   endCause = 1 + iota // the client closed it; no grace period
	endReset                        // the client's side reset it; graceReset
	endLost                         // it fell silent; graceLost
	endForced                       // its gateway node closed it; graceLost
	endNodeLost                     // its gateway node was lost, or did not report what it had written; graceLost
)

// Durations in ms. The grace periods are how long a disconnected client's deliveries stay reserved (rule C6 in
// internal/rules.md). They are in cluster uptime, which pauses while the cluster is down. retention is how
// long transaction outcomes and settlement results are kept (C2). It is in steady time, which ignores an operator's
// changes to the clock.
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
	ct.byUser.Remove(cl.key.principal, c)
	ct.byNode.Remove(c.node, c)
	for _, role := range c.roles {
		ct.byRole.Remove(role, c)
	}
	ct.forgetSenders(c)
	ct.removeWatcher(c)
	cl.conns = slices.DeleteFunc(cl.conns, func(x *conn) bool { return x == c })
	ct.releaseClient(cl)
	c.gone = true
	ct.markConn(c)
}

// Compare orders connections by ID.
func (c *conn) Compare(other *conn) int { return cmp.Compare(c.id, other.id) }

// countOf counts a user's connections.
func (ct *clientTable) countOf(user string) int { return ct.byUser.Of(user).Len() }

// connsOf returns a user's connections in a new slice, sorted by ID.
func (ct *clientTable) connsOf(user string) []*conn { return ct.byUser.AppendTo(nil, user) }

// tooManyConns refuses a connection that would exceed its user's limit. A connection that replaces an earlier
// connection of the same process does not add to the count.
func (ct *clientTable) tooManyConns(c *command.ConnOpen) *command.Refusal {
	a := ct.access.granted[c.Principal]
	if a == nil || a.Limits.Connections == 0 || ct.countOf(c.Principal) < int(a.Limits.Connections) {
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

// linkOf returns the consumer link that a transaction's settlement refers to, or nil. c is the connection that
// decides the transaction. The link may be on another connection, which below feature level 4 must belong to
// the same user.
func (ct *clientTable) linkOf(c *conn, s *command.TxSettle) *link {
	if s.Conn == 0 {
		return c.links[s.Link]
	}
	other := ct.conns[s.Conn]
	if other != nil && (other.client.key.principal == c.client.key.principal || ct.cluster.has(command.JoinsAcrossUsers)) {
		return other.links[s.Link]
	}
	return nil
}

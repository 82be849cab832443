package state

import (
	"cmp"
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// A connection opens with a container ID, which normally serves as its client ID. It can later claim a different
// client ID, either exclusively or shared with other connections of the same user. Its subscriptions are then found
// under the claimed ID.

// maxClientID limits a container ID or client ID, in bytes.
const maxClientID = 4096

// claim records whether and how a connection has claimed a client ID.
type claim uint8

const (
	unclaimed claim = iota // the connection uses its container ID
	claimExclusive
	claimShared
)

// conflictingClaim returns a connection other than c whose claim conflicts with this use of a client ID, or
// nil. c may be nil.
func (ct *clientTable) conflictingClaim(c *conn, id clientKey, shared bool) *conn {
	all := ct.claims[id]
	at := slices.IndexFunc(all, func(other *conn) bool { return other != c })
	if at < 0 || (shared && all[at].claim == claimShared) {
		// the claims of one ID are either all shared, or a single exclusive one
		return nil
	}
	return all[at]
}

// checkClaim refuses a client ID that is in use, and sets p.conflict to the connection that has it. An ID is in
// use if it has a conflicting claim, or if another connection asked to be the only one with it as container ID.
// An empty ID gives up the claim, and always passes.
func (ct *clientTable) checkClaim(c *command.ClientIDClaim, p *plan) *command.Refusal {
	if len(c.ID) > maxClientID {
		return refusal(command.CondInvalid, "a client ID has at most 4,096 bytes, not %d", len(c.ID))
	}
	if c.ID == "" {
		return nil
	}
	id := clientKey{p.conn.client.key.principal, c.ID}
	p.conflict = ct.conflictingClaim(p.conn, id, c.Shared)
	if cl := ct.byKey[id]; p.conflict == nil && cl != nil {
		if at := slices.IndexFunc(cl.conns, func(x *conn) bool { return x.sole && x != p.conn }); at >= 0 {
			p.conflict = cl.conns[at]
		}
	}
	if p.conflict != nil {
		return refusal(command.CondLocked, "client ID %+.300q is in use by another connection", c.ID)
	}
	return nil
}

func (ct *clientTable) changeClaim(c *command.ClientIDClaim, x *conn) {
	ct.dropClaim(x)
	switch {
	case c.ID == "":
	case c.Shared:
		ct.addClaim(x, c.ID, claimShared)
	default:
		ct.addClaim(x, c.ID, claimExclusive)
	}
	ct.markConn(x)
}

func (ct *clientTable) addClaim(c *conn, id string, how claim) {
	c.identity.container, c.claim = id, how
	all := ct.claims[c.identity]
	at, _ := slices.BinarySearchFunc(all, c.id, func(x *conn, id command.ConnID) int { return cmp.Compare(x.id, id) })
	ct.claims[c.identity] = slices.Insert(all, at, c)
}

func (ct *clientTable) dropClaim(c *conn) {
	if c.claim == unclaimed {
		return
	}
	if rest := slices.DeleteFunc(ct.claims[c.identity], func(x *conn) bool { return x == c }); len(rest) > 0 {
		ct.claims[c.identity] = rest
	} else {
		delete(ct.claims, c.identity)
	}
	c.identity, c.claim = c.client.key, unclaimed
}

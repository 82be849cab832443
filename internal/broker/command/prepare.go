package command

import "slices"

// MaxXID is the longest XID, in bytes. An XID must not be empty. An X/Open XID of 4 + 64 + 64 bytes fits.
const MaxXID = 256

// Prepare is the first phase of a two-phase commit (C15). It is checked like a Commit, and then stored without
// being applied until a Branch command decides it. EffectDecided answers it, with TxPrepared in place of
// TxCommitted.
type Prepare struct {
	Commit
	// XID identifies the transaction among those of its principal. It may hold any bytes.
	XID string
	// Mode is optional, and needs level 3.
	Mode PrepareMode
	// Joined names the users who made the last of the Sends, in order. It is optional, and needs a Mode and
	// level 4.
	Joined []JoinedSends
}

// JoinedSends are the sends that one other connection has made in an XA branch. That connection may have ended, so a
// revocation does not reach them by closing it. The state checks its user's permissions instead.
type JoinedSends struct {
	User  string
	Count uint32
	// Roles are that connection's ConnOpen.Roles. They need level 5 unless there are none.
	Roles []string
}

func (c *Prepare) hasJoinedRoles() bool {
	return slices.ContainsFunc(c.Joined, func(j JoinedSends) bool { return len(j.Roles) > 0 })
}

// PrepareMode selects a variant of Prepare for XA. With any of them, the XID replaces that of a finished transaction
// whose owner knows the outcome. Values are replicated.
type PrepareMode uint8

const (
	// PrepareXA prepares as usual.
	PrepareXA PrepareMode = 1 + iota
	// PrepareOnePhase commits at once, and records the commit under the XID.
	PrepareOnePhase
	// PrepareUnconfirmed is PrepareOnePhase for a client that will confirm the commit with an XA BranchCommit. Until
	// then the record is kept twice as long, so newer records displace it last.
	PrepareUnconfirmed
)

// Commits reports whether the transaction is committed instead of being kept.
func (m PrepareMode) Commits() bool { return m == PrepareOnePhase || m == PrepareUnconfirmed }

// KindPrepare is the kind of Prepare.
const KindPrepare Kind = 40

func init() { register[Prepare]() }

// Header implements Command.
func (c *Prepare) Header() Header {
	return Header{
		Kind: KindPrepare, Level: Level1, From: FromConn, Conn: c.Conn,
		Request: &c.Request, Answer: EffectDecided,
	}
}

func (c *Prepare) level() uint32 {
	if c.hasJoinedRoles() || c.Note != "" {
		return Level5
	}
	if len(c.Joined) > 0 {
		return Level4
	}
	return max(c.Commit.level(), level3If(c.Mode != 0))
}

func (c *Prepare) append(dst []byte) []byte {
	dst = appendString(c.Commit.append(dst), c.XID)
	if c.Mode != 0 {
		dst = append(dst, byte(c.Mode))
	}
	if len(c.Joined) > 0 {
		dst = appendUint(dst, uint64(len(c.Joined)))
		for _, j := range c.Joined {
			dst = appendUint(appendString(dst, j.User), uint64(j.Count))
		}
	}
	if c.hasJoinedRoles() {
		for _, j := range c.Joined {
			dst = AppendRoles(dst, j.Roles)
		}
	}
	return dst
}

func (c *Prepare) decode(r *reader) {
	c.Commit.decode(r)
	c.XID = r.Text()
	c.Mode = 0
	c.Joined = nil
	if r.more() {
		if c.Mode = PrepareMode(r.Byte()); c.Mode < PrepareXA || c.Mode > PrepareUnconfirmed {
			r.Failf("unknown prepare mode")
		}
	}
	if r.more() {
		var total uint64
		for range r.Count(2) {
			j := JoinedSends{User: r.Text(), Count: r.uint32()}
			c.Joined, total = append(c.Joined, j), total+uint64(j.Count)
		}
		r.needed(len(c.Joined) > 0)
		if total > uint64(len(c.Sends)) {
			r.Failf("more joined sends than sends")
		}
	}
	if r.more() {
		for i := range c.Joined {
			c.Joined[i].Roles = ReadRoles(&r.Reader)
		}
		r.needed(c.hasJoinedRoles())
	}
}

// BranchAction is an operation on prepared transactions. The values are replicated.
type BranchAction uint8

// The actions: XA's commit, rollback, recover and forget.
const (
	BranchCommit BranchAction = 1 + iota
	BranchRollback
	BranchList
	BranchForget
	// BranchRelease is like BranchRollback, but counts no failure for the settled deliveries. It needs level 3.
	BranchRelease
	// BranchAsk reports the transaction's status, and changes nothing. It needs level 3.
	BranchAsk
)

// BranchActions maps the names in docs/reference/amqp-extensions.md, the admin API and the command line to the
// actions. It must not be modified.
var BranchActions = map[string]BranchAction{
	"commit": BranchCommit, "rollback": BranchRollback, "list": BranchList, "forget": BranchForget,
}

// Branch decides a prepared transaction, forgets a decided one, or lists the undecided ones (C15). If Conn is
// 0, it comes from an operator, and a decision is heuristic (C7). EffectBranch answers it.
type Branch struct {
	Conn    ConnID
	Request uint64
	Action  BranchAction
	// Principal is the transaction's owner in an operator's request. A connection can only act on its own
	// user's transactions.
	Principal string
	XID       string
	// XA is optional, and needs level 3. It follows XA's rule that a heuristic outcome stays until BranchForget: the
	// list includes it, and a commit or rollback only reports it.
	XA bool
}

// XAPrefix begins the XID of a branch that an XA transaction manager has named.
const XAPrefix = "xa:"

// KindBranch is the kind of Branch.
const KindBranch Kind = 41

func init() { register[Branch]() }

// Header implements Command.
func (c *Branch) Header() Header {
	return Header{
		Kind: KindBranch, Level: Level1, From: FromConnOrNode, Conn: c.Conn,
		Request: &c.Request, Answer: EffectBranch,
	}
}

func (c *Branch) level() uint32 { return level3If(c.Action >= BranchRelease || c.XA) }

func (c *Branch) append(dst []byte) []byte {
	dst = appendUint(appendUint(dst, uint64(c.Conn)), c.Request)
	dst = appendString(appendString(append(dst, byte(c.Action)), c.Principal), c.XID)
	if c.XA {
		dst = appendBool(dst, true)
	}
	return dst
}

func (c *Branch) decode(r *reader) {
	c.Conn, c.Request = ConnID(r.Uint()), r.Uint()
	if c.Action = BranchAction(r.Byte()); c.Action < BranchCommit || c.Action > BranchAsk {
		r.Failf("unknown action on a prepared transaction")
	}
	c.Principal, c.XID = r.Text(), r.Text()
	if c.XA = r.more(); c.XA {
		r.needed(r.bool())
	}
}

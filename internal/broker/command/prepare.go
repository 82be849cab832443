package command

// MaxXID is the length of an xid in bytes, at most; it has one at least. X/Open's, of 4 + 64 + 64 bytes, fits.
const MaxXID = 256

// Prepare is the first of two phases (C15): a Commit that is checked as ever, and then kept, neither carried out nor undone, until a Branch command
// decides it. Answer: EffectDecided, with TxPrepared where Commit's would have TxCommitted.
type Prepare struct {
	Commit
	// XID names it among those of its principal: any bytes.
	XID string
}

// Kind implements Command.
func (*Prepare) Kind() Kind { return KindPrepare }

func (c *Prepare) append(dst []byte) []byte { return appendString(c.Commit.append(dst), c.XID) }

func (c *Prepare) decode(r *reader) {
	c.Commit.decode(r)
	c.XID = r.string()
}

// BranchAction is what is asked of prepared transactions. Values are replicated.
type BranchAction uint8

// The actions: XA's commit, rollback, recover and forget.
const (
	BranchCommit BranchAction = 1 + iota
	BranchRollback
	BranchList
	BranchForget
	// BranchRelease is BranchRollback without a failure of the settled deliveries (level 3).
	BranchRelease
)

// BranchActions are their names in docs/reference/amqp-extensions.md, in the admin API and on the command line. Never
// changed.
var BranchActions = map[string]BranchAction{"commit": BranchCommit, "rollback": BranchRollback, "list": BranchList, "forget": BranchForget}

// Branch decides a prepared transaction, forgets a decided one, or lists the undecided ones (C15). With a zero Conn it is an operator's, through the node
// itself, and a decision is heuristic (C7). Answer: EffectBranch.
type Branch struct {
	Conn    ConnID
	Request uint64
	Action  BranchAction
	// Principal is whose it is, where an operator asks; a connection asks for its own.
	Principal string
	XID       string
}

// Kind implements Command.
func (*Branch) Kind() Kind { return KindBranch }

func (c *Branch) level() uint32 { return level3If(c.Action == BranchRelease) }

func (c *Branch) append(dst []byte) []byte {
	dst = appendUint(appendUint(dst, uint64(c.Conn)), c.Request)
	return appendString(appendString(append(dst, byte(c.Action)), c.Principal), c.XID)
}

func (c *Branch) decode(r *reader) {
	c.Conn, c.Request = ConnID(r.uint()), r.uint()
	if c.Action = BranchAction(r.byte()); c.Action < BranchCommit || c.Action > BranchRelease {
		r.fail("action on a prepared transaction")
	}
	c.Principal, c.XID = r.string(), r.string()
}

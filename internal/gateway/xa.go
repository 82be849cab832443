package gateway

import (
	"sync/atomic"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// XA is a connection's resource manager in the sense of X/Open. It needs feature level 3.
//
// Until it is prepared, a branch exists only on the node that started it. All of its user's connections to that node
// can join it and decide it. Once it is prepared, any connection of the user to any node can. Other users can
// only join it: see xa_guest.go.
//
// Each done is called once, unless the connection ends first. It may be called before the request returns.
type XA struct {
	c       *Conn
	session *Session // owns the branches' transactions, so that they outlive the client's sessions
	// branches are those in which this connection takes part, by name.
	branches map[string]*Branch
	// unconfirmed names the branches that PrepareOnePhase has committed. The value says whether the state has a record.
	unconfirmed map[string]bool
	// stale is set by other connections when they have decided or aborted one of branches.
	stale atomic.Bool
}

// XA returns the connection's resource manager.
func (c *Conn) XA() *XA { return &c.xa }

// admit checks what all requests have in common. A missing permission or level is reported with the given code.
func (x *XA) admit(xid XID, code XACode) *XAError {
	if err := xid.check(); err != nil {
		return err
	}
	r := x.c.checkOpen()
	if r == nil {
		r = x.c.Require(command.XABranches, "XA")
	}
	if r == nil {
		r = x.c.access.check(command.PermSend, AddressPrepared)
	}
	if r != nil {
		return &XAError{code, r.Description}
	}
	if x.stale.Swap(false) {
		x.review()
	}
	return nil
}

// Start begins a branch and associates the caller with it. A timeout above 0 counts from now, and replaces
// Config.TxIdle. Config.TxTotal always applies.
func (x *XA) Start(xid XID, timeout time.Duration) (*Branch, *XAError) {
	return x.associate(xid, func(b *Branch) *XAError { return x.c.node.branches.start(b, timeout) })
}

// Join associates the caller with a branch that has been started.
func (x *XA) Join(xid XID) (*Branch, *XAError) {
	return x.associate(xid, func(b *Branch) *XAError { return x.c.node.branches.join(b, false) })
}

// Resume is Join in place of a suspended association.
func (x *XA) Resume(xid XID) (*Branch, *XAError) {
	return x.associate(xid, func(b *Branch) *XAError { return x.c.node.branches.join(b, true) })
}

func (x *XA) associate(xid XID, enter func(*Branch) *XAError) (*Branch, *XAError) {
	if err := x.admit(xid, XAFailed); err != nil {
		return nil, err
	}
	b := x.branch(xid.String())
	if b.tx == nil && max(len(x.c.txs.byID), len(x.c.txs.failed)) >= maxTxs {
		return nil, &XAError{XAFailed, "too many undecided transactions on this connection: commit or roll back some"}
	}
	if err := enter(b); err != nil {
		return nil, err
	}
	x.adopt(b)
	b.associations++
	delete(x.unconfirmed, b.name) // the xid is being used again
	return b, nil
}

// Interrupted associates the caller with a branch that a failover has cut off, so that the rest of its work is not
// mistaken for work outside a transaction. The branch can only roll back.
func (x *XA) Interrupted(xid XID) *Branch {
	b, err := x.Join(xid)
	if err != nil {
		b, err = x.Start(xid, 0)
	}
	if err != nil {
		b = &Branch{x: x, associations: 1}
		x.adopt(b)
		b.tx.kill(command.ReasonSessionEnded, connectionLost)
		b.drop()
	}
	b.tx.doom(Cause{Reason: command.ReasonSessionEnded, Refusal: connectionLost})
	return b
}

// Prepare prepares a branch that has no association left. A repeat gets the same answer on any node.
func (x *XA) Prepare(xid XID, done func(*XAError)) {
	x.decide(xid, Decision{mode: command.PrepareXA}, command.BranchAsk, command.TxPrepared, done)
}

// CommitOnePhase commits a branch that has no association left and is not prepared. If the branch had any work, a
// repeat gets the same answer on any node. A repeat after a failure gets XAUnknown.
func (x *XA) CommitOnePhase(xid XID, done func(*XAError)) { x.CommitNoted(xid, Note{}, done) }

// CommitNoted is CommitOnePhase with a note for the connection's Ledger.
func (x *XA) CommitNoted(xid XID, note Note, done func(*XAError)) {
	x.decide(xid, Decision{mode: command.PrepareOnePhase, Note: note}, command.BranchAsk, command.TxCommitted, done)
}

// PrepareOnePhase is CommitOnePhase for a client that sends a one-phase commit as a prepare and a commit. The first has
// the whole effect, so a client that dies between them leaves nothing locked. Commit then only confirms the outcome.
func (x *XA) PrepareOnePhase(xid XID, done func(*XAError)) {
	x.decide(xid, Decision{mode: command.PrepareUnconfirmed}, command.BranchAsk, command.TxCommitted, done)
}

// Rollback rolls back a branch, whether it is prepared or not. Associations that remain take no more work.
func (x *XA) Rollback(xid XID, done func(*XAError)) {
	x.decide(xid, Decision{Rollback: true}, command.BranchRollback, command.TxRolledBack, done)
}

// decide proposes d for a branch that is open on this node. For any other, it sends the state the action and expects
// the given outcome.
func (x *XA) decide(xid XID, d Decision, action command.BranchAction, want command.TxOutcome, done func(*XAError)) {
	if err := x.admit(xid, XAUnavailable); err != nil {
		done(err)
		return
	}
	b := x.branch(xid.String())
	joined, phase, err := x.c.node.branches.claim(b, d.Rollback)
	switch {
	case err != nil:
		done(err)
	case phase == branchOpen || phase == branchAborted:
		x.adopt(b)
		b.finish(d, joined, done)
	default:
		x.ask(action, b.name, func(a Answer) {
			if a.Outcome == command.TxExpired && phase == branchDeciding {
				// Another connection's decision may follow this question in the log.
				done(xaError(XAUnavailable, b.name, "is being decided: ask again"))
				return
			}
			done(compareOutcome(b.name, a, want))
		})
	}
}

// Commit commits a prepared branch. A repeat gets the same answer on any node.
func (x *XA) Commit(xid XID, done func(*XAError)) {
	if err := x.admit(xid, XAUnavailable); err != nil {
		done(err)
		return
	}
	name := xid.String()
	if recorded, ok := x.unconfirmed[name]; ok {
		delete(x.unconfirmed, name)
		if recorded {
			x.ask(command.BranchCommit, name, func(Answer) {})
		}
		done(nil)
		return
	}
	if x.c.node.branches.isOpen(x.key(name)) {
		done(xaError(XAOutOfOrder, name, "is not prepared"))
		return
	}
	x.ask(command.BranchCommit, name, func(a Answer) { done(compareOutcome(name, a, command.TxCommitted)) })
}

// Forget drops the record of a decided branch. A heuristic outcome is kept and listed until then.
func (x *XA) Forget(xid XID, done func(*XAError)) {
	if err := x.admit(xid, XAUnavailable); err != nil {
		done(err)
		return
	}
	name := xid.String()
	x.ask(command.BranchForget, name, func(a Answer) {
		switch {
		case a.Refusal != nil:
			done(xaError(XAOutOfOrder, name, "is prepared: commit it or roll it back"))
		case a.Outcome == command.TxExpired:
			done(unknownBranch(name))
		default:
			done(nil)
		}
	})
}

// Recover lists the user's prepared branches and, if asked, those with a heuristic outcome that is not forgotten.
// Transactions that were prepared under other kinds of names are left out.
func (x *XA) Recover(heuristic bool, done func([]XID, *XAError)) {
	if err := x.admit(XID{}, XAUnavailable); err != nil {
		done(nil, err)
		return
	}
	x.c.proposeBranch(command.Branch{Action: command.BranchList, XA: heuristic}, func(a Answer) {
		if a.Refusal != nil {
			done(nil, &XAError{XAUnavailable, a.Refusal.Description})
			return
		}
		var xids []XID
		for _, name := range a.XIDs {
			if xid, ok := parseXID(name); ok {
				xids = append(xids, xid)
			}
		}
		done(xids, nil)
	})
}

// Outcome reports whether a branch is prepared, committed or rolled back. A branch that is still open on this node is
// rolled back, so that the answer stays true. command.TxExpired means that the state has no record: the branch was not
// prepared, or its owner was told the decision and the record has been dropped since.
//
// A branch that an operator has committed counts as prepared, because a client that asks about its prepare takes any
// other answer for a rollback. Its decision then learns the outcome.
func (x *XA) Outcome(xid XID, done func(command.TxOutcome, *XAError)) {
	if err := x.admit(xid, XAUnavailable); err != nil {
		done(0, err)
		return
	}
	name := xid.String()
	if x.c.node.branches.abortOpen(x.key(name), Cause{Reason: command.ReasonResolved}) {
		x.Rollback(xid, func(*XAError) { done(command.TxRolledBack, nil) })
		return
	}
	x.ask(command.BranchAsk, name, func(a Answer) {
		if a.Refusal != nil {
			done(0, &XAError{XAUnavailable, a.Refusal.Description})
			return
		}
		if a.Outcome == command.TxCommitted && a.Reason == command.ReasonHeuristic {
			a.Outcome = command.TxPrepared
		}
		done(a.Outcome, nil)
	})
}

func (x *XA) ask(action command.BranchAction, name string, done func(Answer)) {
	x.c.proposeBranch(command.Branch{Action: action, XID: name, XA: true}, done)
}

func (x *XA) key(name string) branchKey { return branchKey{x.c.opts.Principal, name} }

package frontend

import (
	"time"

	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/protocol/core"
)

// xaState is a session's part in distributed transactions.
type xaState struct {
	// branch is the one that the session is associated with, or nil. It stays after a rollback from elsewhere, so that
	// the rest of its work is not mistaken for work outside a transaction.
	branch *gateway.Branch
	// timeout applies to the branches that the session starts. 0 leaves it to the node's settings.
	timeout time.Duration
}

func (s *session) onXA(packet core.Packet) {
	request := s.beginIf(blocks(packet, s.c.codec.Version))
	switch p := packet.(type) {
	case *core.XACall:
		s.xa.handle(s, p, func(err *gateway.XAError) {
			if err == nil {
				request.reply(&core.XAReply{})
				return
			}
			request.reply(&core.XAReply{Error: true, Code: int32(err.Code), Text: err.Text})
			// The client's exception has only the code, so the reason would be lost.
			if err.Code == gateway.XARolledBack || err.Code == gateway.XATimedOut || err.Code == gateway.XAFailed {
				s.c.notice("an XA request", exception(core.CodeRolledBack, "%s", err.Text))
			}
		})
	case *core.XARecover:
		s.c.gw.XA().Recover(true, func(xids []gateway.XID, err *gateway.XAError) { recovered(request, xids, err) })
	case *core.XASetTimeout:
		if p.Seconds >= 0 {
			s.xa.timeout = time.Duration(p.Seconds) * time.Second
		}
		request.reply(&core.XASetTimeoutReply{OK: p.Seconds >= 0})
	default:
		timeout := s.xa.timeout
		if timeout == 0 {
			timeout = s.c.gw.XAIdleTimeout()
		}
		request.reply(&core.XAGetTimeoutReply{Seconds: int32(timeout / time.Second)})
	}
}

func recovered(request call, xids []gateway.XID, err *gateway.XAError) {
	if err != nil {
		request.finish(exception(core.CodeSecurity, "%s", err.Text))
		return
	}
	var reply core.XARecovered
	for _, xid := range xids {
		reply.Xids = append(reply.Xids, core.Xid(xid))
	}
	request.reply(&reply)
}

func (x *xaState) handle(s *session, p *core.XACall, done func(*gateway.XAError)) {
	manager, xid := s.c.gw.XA(), gateway.XID(p.Xid)
	switch p.Op {
	case core.TypeXAPrepare:
		manager.Prepare(xid, done)
	case core.TypeXACommit:
		if p.OnePhase {
			manager.CommitOnePhase(xid, done)
		} else {
			manager.Commit(xid, done)
		}
	case core.TypeXARollback:
		s.consumers.giveBack(false) // the client has emptied its buffers
		if x.isIn(xid) {
			x.end(true)
		}
		manager.Rollback(xid, done)
	case core.TypeXAForget:
		manager.Forget(xid, done)
	case core.TypeXAEnd:
		done(x.onEnd(manager, xid, p.Failed))
	case core.TypeXASuspend:
		done(x.suspend())
	default:
		if !s.mode.xa {
			done(&gateway.XAError{Code: gateway.XAOutOfOrder, Text: "this is not an XA session"})
			return
		}
		done(x.associate(manager, p.Op, xid))
	}
}

// associate handles a start, a join, a resume or the notice of a failover.
func (x *xaState) associate(manager *gateway.XA, op core.Type, xid gateway.XID) (err *gateway.XAError) {
	var b *gateway.Branch
	switch op {
	case core.TypeXAJoin:
		b, err = manager.Join(xid)
	case core.TypeXAResume:
		b, err = manager.Resume(xid)
	case core.TypeXAFailed:
		b = manager.Interrupted(xid)
	default:
		b, err = manager.Start(xid, x.timeout)
	}
	if err != nil {
		return err
	}
	// After a failover, the client can drop an association without telling the broker.
	if x.branch != nil {
		x.end(!x.isIn(xid))
	}
	x.branch = b
	return nil
}

func (x *xaState) isIn(xid gateway.XID) bool {
	return x.branch != nil && x.branch.Name() == xid.String()
}

func (x *xaState) end(failed bool) {
	x.branch.End(failed)
	x.branch = nil
}

// onEnd ends the session's association or a suspended one.
func (x *xaState) onEnd(manager *gateway.XA, xid gateway.XID, failed bool) *gateway.XAError {
	if x.isIn(xid) {
		x.end(failed)
		return nil
	}
	b, err := manager.Resume(xid)
	if err == nil {
		b.End(failed)
	} else if err.Code == gateway.XAOutOfOrder && !failed {
		return nil // as on Artemis, because transaction managers sometimes end a branch twice
	}
	return err
}

func (x *xaState) suspend() *gateway.XAError {
	if x.branch == nil {
		return &gateway.XAError{Code: gateway.XAOutOfOrder, Text: "the session has no transaction to suspend"}
	}
	x.branch.Suspend()
	x.branch = nil
	return nil
}

// xaWork returns the transaction of the session's branch, or nil.
func (s *session) xaWork() *gateway.Tx {
	if s.xa.branch == nil {
		return nil
	}
	return s.xa.branch.Tx()
}

// xaAbort rolls back the session's branch. After a failover, the client sends a plain rollback in place of XA_END.
func (s *session) xaAbort() {
	if b := s.xa.branch; b != nil {
		s.xa.branch = nil
		b.Abort()
	}
}

// xaClose is called before the session ends. Branches whose association has ended outlive it.
func (s *session) xaClose() { s.xaAbort() }

package frontend

import (
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/protocol/openmq"
)

// xaStep is what this connection last answered about a branch. The client's reading of the next answer depends on it.
type xaStep uint8

const (
	stepUnknown xaStep = iota
	stepPrepared
	stepPrepareFailed
	stepCommitFailed
)

// maxSteps limits xaSteps. Forgetting them all only makes some answers less definite.
const maxSteps = 10_000

// xaSteps has the latest step of branches, by name.
type xaSteps map[string]xaStep

func (s *xaSteps) put(name string, step xaStep) {
	if *s == nil || len(*s) >= maxSteps {
		*s = make(xaSteps)
	}
	(*s)[name] = step
}

func (s *xaSteps) take(name string) xaStep {
	step := (*s)[name]
	delete(*s, name)
	return step
}

// decide handles PREPARE, COMMIT, ROLLBACK and VERIFY.
func (x *xaTable) decide(r *request, p *openmq.Packet, xid gateway.XID, flags int32) {
	manager, name := x.c.gw.XA(), xid.String()
	last := x.steps.take(name)
	// The client cannot report a heuristic outcome, and never sends a forget. One that agrees with its decision is
	// forgotten here. Any other stays in the operator's list.
	answer := func(agrees gateway.XACode) func(*gateway.XAError) {
		return func(err *gateway.XAError) {
			switch {
			case err == nil, err.Code == gateway.XAUnknown && r.kind == openmq.RollbackTransaction:
				r.ok()
				if r.kind == openmq.PrepareTransaction {
					x.steps.put(name, stepPrepared)
				}
			case err.Code == agrees:
				manager.Forget(xid, func(*gateway.XAError) { r.ok() })
			default:
				x.fail(r, name, last, err)
			}
		}
	}
	switch {
	case p.Type == openmq.VerifyTransaction:
		manager.Outcome(xid, func(outcome command.TxOutcome, err *gateway.XAError) { x.verified(r, last, outcome, err) })
	case p.Type == openmq.RollbackTransaction:
		manager.Rollback(xid, answer(gateway.XAHeuristicRollback))
	case p.Type == openmq.PrepareTransaction && p.Properties.Bool("JMQXAOnePhase"):
		manager.PrepareOnePhase(xid, answer(0))
	case p.Type == openmq.PrepareTransaction:
		manager.Prepare(xid, answer(0))
	case flags&openmq.XAOnePhase != 0:
		manager.CommitOnePhase(xid, answer(0))
	default:
		manager.Commit(xid, answer(gateway.XAHeuristicCommit))
	}
}

// fail answers a decision that did not succeed. The client shows no reason, so that is logged.
//
// If a COMMIT fails for a branch that the client's JVM did not prepare, the client reports success for every status.
// It reports XAER_RMFAIL only if it cannot read the reply, so unless this connection prepared the branch, the reply has
// no status.
func (x *xaTable) fail(r *request, name string, last xaStep, err *gateway.XAError) {
	x.c.gw.LogRefusal(err.Text)
	if r.kind == openmq.PrepareTransaction {
		x.steps.put(name, stepPrepareFailed)
	} else if r.kind == openmq.CommitTransaction {
		x.steps.put(name, stepCommitFailed)
		if last != stepPrepared {
			r.out.packet(r.kind.Reply(), r.number).Properties.AddString("JMQReason", err.Text)
			r.send()
			return
		}
	}
	r.fail(xaStatus(err), err.Text)
}

// verified answers VERIFY, which follows a PREPARE or COMMIT that failed or was not answered. The client takes "not
// found" for a rollback after the first, and for a success after the second. For an unanswered request both are true,
// because the state drops a record only after the owner's decision, unless a restore has lost it.
func (x *xaTable) verified(r *request, last xaStep, outcome command.TxOutcome, err *gateway.XAError) {
	switch {
	case err != nil:
		r.fail(openmq.StatusError, err.Text)
	case outcome == command.TxPrepared:
		r.state(statePrepared)
	case outcome == command.TxCommitted:
		r.state(stateCommitted)
	case outcome == command.TxRolledBack:
		r.state(stateRolledBack)
	case last == stepCommitFailed, last != stepPrepareFailed && x.c.hello.restored(x.c.cfg.Cluster):
		r.fail(openmq.StatusError, "the outcome of the transaction is unknown, because there is no record of it")
	default:
		r.fail(openmq.StatusNotFound, "there is no record of the transaction")
	}
}

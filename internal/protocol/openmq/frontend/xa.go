package frontend

import (
	"maps"

	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/protocol/openmq"
)

// xaTable holds a connection's XA transactions. They belong to no session: sends and acknowledgements name them by ID.
type xaTable struct {
	c      *conn
	last   uint64 // the number of the latest ID
	byID   map[int64]*xaTransaction
	byName map[string]*xaTransaction
	steps  xaSteps
}

// xaTransaction is a branch that was started or joined on this connection, and is not decided.
type xaTransaction struct {
	id     int64
	xid    gateway.XID
	branch *gateway.Branch
	// users counts the starts without an end. The connection has one association as long as it is above 0.
	users int
}

// pruneEvery is the number of starts after which transactions that have timed out are dropped.
const pruneEvery = 256

func (x *xaTable) handle(r *request, p *openmq.Packet) {
	flags, _ := p.Properties.Int("JMQXAFlags")
	if p.Type == openmq.RecoverTransaction {
		x.onRecover(r, flags)
		return
	}
	xid, ok := x.xidOf(r, p)
	if !ok {
		return
	}
	t := x.byName[xid.String()]
	switch p.Type {
	case openmq.StartTransaction:
		x.onStart(r, xid, t, flags)
	case openmq.EndTransaction:
		t.end(flags&openmq.XAFail != 0, !p.Properties.Bool("JMQNoOp"))
		r.ok() // for an unknown transaction, PREPARE has the fitting answer
	default:
		t.end(false, true)
		x.decide(r, p, xid, flags)
		if t != nil && p.Type == openmq.RollbackTransaction {
			x.c.sessions.rolledBack(t.id)
		}
	}
}

// xidOf returns the xid that a request names, in its body or by an ID. If there is none, it deals with the request.
func (x *xaTable) xidOf(r *request, p *openmq.Packet) (xid gateway.XID, ok bool) {
	if len(p.Body) == 0 {
		id, _ := p.Properties.Long("JMQTransactionID")
		if t := x.byID[id]; t != nil {
			return t.xid, true
		}
		r.fail(openmq.StatusError, "the XA transaction is not open on this connection: name it by its xid")
		return xid, false
	}
	parsed, err := openmq.ParseXid(append([]byte(nil), p.Body...))
	if err != nil {
		x.c.fault(err.Error())
	}
	return gateway.XID(parsed), err == nil
}

// onStart starts, joins or resumes a branch. The client does not report a suspension, so a resume is a join unless the
// connection is still associated.
func (x *xaTable) onStart(r *request, xid gateway.XID, t *xaTransaction, flags int32) {
	continues := flags&(openmq.XAJoin|openmq.XAResume) != 0
	if continues && t != nil && t.users > 0 && !t.branch.Over() {
		if flags&openmq.XAJoin != 0 {
			t.users++
		}
		r.okWith("JMQTransactionID", t.id)
		return
	}
	var b *gateway.Branch
	var err *gateway.XAError
	if continues {
		b, err = x.c.gw.XA().Join(xid)
	} else {
		b, err = x.c.gw.XA().Start(xid, 0)
	}
	if err != nil {
		r.fail(xaStatus(err), err.Text)
		return
	}
	if t == nil || t.branch != b {
		t.end(false, true)
		t = x.add(xid, b)
	}
	t.users = 1
	r.okWith("JMQTransactionID", t.id)
}

func (x *xaTable) add(xid gateway.XID, b *gateway.Branch) *xaTransaction {
	if x.byID == nil {
		x.byID, x.byName = make(map[int64]*xaTransaction), make(map[string]*xaTransaction)
	}
	if x.last++; x.last%pruneEvery == 0 {
		maps.DeleteFunc(x.byID, func(_ int64, t *xaTransaction) bool { return t.over() })
		maps.DeleteFunc(x.byName, func(_ string, t *xaTransaction) bool { return t.over() })
	}
	t := &xaTransaction{id: x.c.xaID(x.last), xid: xid, branch: b}
	x.byID[t.id], x.byName[b.Name()] = t, t
	return t
}

// over reports whether the client has no more use for the transaction. If another connection has rolled it back, this
// one's work must still go to it until the end.
func (t *xaTransaction) over() bool { return t.users == 0 && t.branch.Over() }

// end counts one XA end or, if all is set, every outstanding one. t may be nil.
func (t *xaTransaction) end(failed, all bool) {
	if t == nil || t.users == 0 {
		return
	}
	if t.users--; all || failed || t.users == 0 {
		t.users = 0
		t.branch.End(failed)
	}
}

// find returns the transaction for a send or an acknowledgement, or nil.
func (x *xaTable) find(id int64) *gateway.Tx {
	t := x.byID[id]
	if t == nil || t.over() {
		return nil
	}
	if t.users == 0 { // a commit must not leave out work that follows the end
		if _, err := x.c.gw.XA().Join(t.xid); err != nil {
			return nil
		}
		t.users = 1
	}
	return t.branch.Tx()
}

// xaStatus returns the status that reports an XA error. Open MQ reports a duplicate xid with StatusConflict, but the
// client then repeats its request for ever, without a pause.
func xaStatus(err *gateway.XAError) int32 {
	if err.Code == gateway.XAUnknown {
		return openmq.StatusNotFound
	}
	return openmq.StatusError
}

// onRecover lists all prepared branches at the start of a scan, and none afterwards.
func (x *xaTable) onRecover(r *request, flags int32) {
	answer := func(xids []gateway.XID, err *gateway.XAError) {
		if err != nil {
			r.fail(openmq.StatusForbidden, err.Text)
			return
		}
		reply := r.begin(openmq.StatusOK)
		reply.Properties.AddInt("JMQQuantity", int32(len(xids)))
		for _, xid := range xids {
			reply.Body = openmq.Xid(xid).Append(reply.Body)
		}
		r.send()
	}
	if flags&openmq.XAStartScan == 0 {
		answer(nil, nil)
		return
	}
	x.c.gw.XA().Recover(false, answer)
}

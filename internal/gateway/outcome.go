package gateway

import (
	"crypto/rand"
	"fmt"
	"strings"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// Answer is the state's answer to a question about transactions. If Refusal is set, nothing else is.
type Answer struct {
	Refusal *Refusal
	// Outcome and Reason give the transaction's status. DecidedAt is in ms since 1970, or 0.
	Outcome   command.TxOutcome
	Reason    string
	DecidedAt int64
	// XID and Tx identify a transaction that was prepared. XID is empty for any other.
	XID string
	Tx  command.TxID
	// XIDs answers command.BranchList.
	XIDs []string
	// Token answers Conn.NewToken.
	Token command.SessionID
}

func answerOf(e *command.Effect) Answer {
	if e.Refusal != nil {
		return Answer{Refusal: e.Refusal}
	}
	a := Answer{Outcome: e.Outcome, Reason: e.Reason, DecidedAt: e.Wall, Tx: e.Tx}
	a.XID, _ = e.Detail.(string)
	a.XIDs, _ = e.Detail.([]string)
	return a
}

// mayAsk checks the permission for the questions of a reserved address. If it is missing, mayAsk calls done.
func (c *Conn) mayAsk(address string, done func(Answer)) bool {
	r := c.checkOpen()
	if r == nil {
		r = c.access.check(command.PermSend, address)
	}
	if r != nil {
		done(Answer{Refusal: r})
	}
	return r == nil
}

// AskOutcome asks for the outcome of a transaction (C3). With decide, one that is still undecided is rolled
// back, so that the answer stays true [2.2]. done is called once, unless the connection ends first.
func (c *Conn) AskOutcome(id command.TxID, decide bool, done func(Answer)) {
	c.askOutcome(&command.Outcome{Tx: id, Decide: decide}, done)
}

// AskOutcomeOf is AskOutcome with decide, for a transaction of the session that this client has opened with a
// SessionOptions.Nonce, on any of its connections. If the state has no such session, the outcome is TxExpired.
func (c *Conn) AskOutcomeOf(sessionNonce [16]byte, number uint64, done func(Answer)) {
	if r := c.Require(command.OutcomeByNonce, "this request"); r != nil {
		done(Answer{Refusal: r})
		return
	}
	c.askOutcome(&command.Outcome{
		Tx: command.NewTxID(command.SessionID{}, number), Decide: true, ByNonce: true, SessionNonce: sessionNonce,
	}, done)
}

func (c *Conn) askOutcome(cmd *command.Outcome, done func(Answer)) {
	if c.mayAsk(AddressOutcome, done) {
		cmd.Conn = c.id
		cmd.Request = c.expectFunc(command.EffectOutcome, func(e *command.Effect) { done(answerOf(e)) })
		c.records.add(cmd)
	}
}

// NewToken asks for a transaction token, from which a client without a resumable session makes IDs for Tx.Name (C4).
func (c *Conn) NewToken(done func(Answer)) {
	if !c.mayAsk(AddressOutcome, done) {
		return
	}
	open := command.TokenOpen{Conn: c.id}
	_, _ = rand.Read(open.Nonce[:]) // never fails
	open.Request = c.expectFunc(command.EffectTokenOpened, func(e *command.Effect) {
		if e.Refusal != nil {
			done(Answer{Refusal: e.Refusal})
			return
		}
		done(Answer{Token: e.Tx.Session()})
	})
	c.records.add(&open)
}

// CloseToken makes the state forget a transaction token and its outcomes (C2). done gets nil once the token is unknown,
// even if it was before. It is called once, unless the connection ends first.
func (c *Conn) CloseToken(token command.SessionID, done func(*Refusal)) {
	if !c.mayAsk(AddressOutcome, func(a Answer) { done(a.Refusal) }) {
		return
	}
	if r := c.Require(command.ClosedTokens, "closing a token"); r != nil {
		done(r)
		return
	}
	c.records.add(&command.TokenClose{
		Conn: c.id, Token: token,
		Request: c.expectFunc(command.EffectQueue, func(e *command.Effect) { done(e.Refusal) }),
	})
}

// CheckXID refuses a name that a prepared transaction cannot have.
func CheckXID(xid string) *Refusal {
	if xid == "" || len(xid) > command.MaxXID {
		return refuse(command.CondInvalid,
			fmt.Sprintf("an xid must be a binary or a string of 1 to %d bytes", command.MaxXID))
	}
	return nil
}

// AskBranch commits, rolls back or forgets a prepared transaction, or lists them all (C15). The list needs no xid.
// Before feature level 3, command.BranchRelease is an ordinary rollback.
func (c *Conn) AskBranch(action command.BranchAction, xid string, done func(Answer)) {
	if action == command.BranchRelease && !c.has(command.ReleasedBranches) {
		action = command.BranchRollback
	}
	if action == command.BranchList {
		xid = ""
	} else if r := CheckXID(xid); r != nil {
		done(Answer{Refusal: r})
		return
	}
	if !c.mayAsk(AddressPrepared, done) {
		return
	}
	c.proposeBranch(command.Branch{Action: action, XID: xid}, done)
}

func (c *Conn) proposeBranch(b command.Branch, done func(Answer)) {
	b.Conn = c.id
	b.Request = c.expectFunc(command.EffectBranch, func(e *command.Effect) {
		if e.Pending { // the entry had no steps left for the decision
			c.proposeBranch(b, done)
			return
		}
		c.windDown.noteBranch(b.Action)
		done(answerOf(e))
	})
	c.records.add(&b)
}

// RouteReply checks the address to which the client wants a reply from the broker. That needs the permission to send,
// except for a temporary address that this connection reads.
func (c *Conn) RouteReply(address string) (Destination, *Refusal) {
	if strings.Contains(address, "::") {
		return c.Route(address, command.AnyRouting)
	}
	r := checkAddress(address)
	if r == nil && !c.readsTemporary(address) {
		r = c.access.check(command.PermSend, address)
	}
	if r != nil {
		return Destination{}, r
	}
	return Destination{name: address}, nil
}

func (c *Conn) readsTemporary(address string) bool {
	for _, k := range c.out.consumers {
		if k.address == address {
			return command.IsTemporary(address)
		}
	}
	return false
}

// Reply stores the broker's own reply to a question, to which no quota applies. done gets nil once it is stored.
func (c *Conn) Reply(to Destination, message []byte, done func(*Refusal)) {
	if r := c.checkOpen(); r != nil {
		done(r)
		return
	}
	c.records.add(&command.Send{
		Conn: c.id, Address: to.proposed(), Create: c.targetOf(to).create, Message: message,
		Request: c.expectFunc(command.EffectSent, func(e *command.Effect) { done(e.Refusal) }),
	})
}

package frontend

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/protocol/stomp"
)

// The headers with which a client learns outcomes.
const (
	headerToken   = "oncemq-token"
	headerTx      = "oncemq-tx"
	headerOutcome = "oncemq-outcome"
	headerReason  = "oncemq-reason"
	headerClose   = "oncemq-close-tokens"
)

const reasonTokenUnknown = "its token is unknown or has expired"

// maxClosedTokens limits the tokens in one header oncemq-close-tokens.
const maxClosedTokens = 16

// tokenLife is how long a connection's token may go unused. The state ends a token after 24 hours (C2).
const tokenLife = 23 * time.Hour

// transactions holds a connection's transactions until their COMMIT or ABORT.
type transactions struct {
	c    *conn
	open []*transaction // oldest first
	// token is the one in CONNECTED, or zero. tokenUsed is when it last named a commit.
	token     command.SessionID
	tokenUsed time.Time
}

// transaction is one BEGIN. It implements gateway.TxPort.
type transaction struct {
	c  *conn
	id string
	gw *gateway.Tx
	// acked lists the subscriptions of which it has acknowledged a message.
	acked []*subscription
	// covered are the earlier messages that its cumulative ACKs include. They join it only at its end, because another
	// transaction may still name one of them: that of a handler which has taken longer.
	covered []coverage
	// operations counts its acknowledged messages, which the gateway does not know of while they are in covered.
	operations int
	commits    bool
	// sends counts its SEND frames, in the extended mode.
	sends int
}

type coverage struct {
	k       *subscription
	run     run
	outcome command.Disposition
}

// of returns the transaction that a frame names, or nil if it has no such header.
func (t *transactions) of(f *stomp.Frame) (*transaction, *gateway.Refusal) {
	id, named := f.Lookup("transaction")
	if at := t.index(id); at >= 0 {
		return t.open[at], nil
	} else if named || f.Command == "COMMIT" || f.Command == "ABORT" {
		return nil, refusal(command.CondUnknownTx, "the header transaction is %.100q, but no BEGIN on this connection "+
			"has opened that", id)
	}
	return nil, nil
}

func (t *transactions) index(id string) int {
	return slices.IndexFunc(t.open, func(tx *transaction) bool { return tx.id == id })
}

// hasAcked reports whether an open transaction has acknowledged a message.
func (t *transactions) hasAcked(gw *gateway.Tx) bool {
	return slices.ContainsFunc(t.open, func(tx *transaction) bool { return tx.gw == gw && len(tx.acked) > 0 })
}

func (t *transactions) onBegin(r *request, f *stomp.Frame) (no *gateway.Refusal) {
	tx := &transaction{c: t.c}
	if tx.id, no = nameOf(f, "transaction"); no != nil {
		return no
	} else if t.index(tx.id) >= 0 {
		return refusal(command.CondIllegalState, "the transaction %q is open already", tx.id)
	}
	if tx.gw, no = t.c.session.Begin(tx); no == nil {
		t.open = append(t.open, tx)
		r.ok()
	}
	return no
}

// settle adds an ACK or NACK of the last delivery in taken, which also covers the others.
func (tx *transaction) settle(k *subscription, taken run, outcome command.Disposition) {
	last := len(taken) - 1
	tx.operations += len(taken)
	if last > 0 {
		tx.covered = append(tx.covered, coverage{k, taken[:last], outcome})
	}
	if !slices.Contains(tx.acked, k) {
		tx.acked = append(tx.acked, k)
	}
	_ = tx.gw.Settle(k.gw, taken[last:].deliveries(), outcome, true) // it is open, and any annotations are small
	if tx.operations > k.t.c.gw.TxOperationLimit() {
		tx.enlist(nil) // the gateway then rolls it back
	}
}

// enlist makes the covered messages of a subscription, or with nil those of all, part of the transaction.
func (tx *transaction) enlist(k *subscription) {
	tx.covered = slices.DeleteFunc(tx.covered, func(c coverage) bool {
		if k == nil || c.k == k {
			_ = tx.gw.Settle(c.k.gw, c.run.deliveries(), c.outcome, true)
			return true
		}
		return false
	})
}

// takeCovered is run.take for a delivery that an open transaction covers.
func (t *transactions) takeCovered(k *subscription, number uint64) run {
	for _, tx := range t.open {
		for i := range tx.covered {
			if c := &tx.covered[i]; c.k == k {
				if taken := c.run.take(number, true); taken != nil {
					tx.operations -= len(taken)
					return taken
				}
			}
		}
	}
	return nil
}

// checkCovered refuses a commit that may consume the message of a handler that is still at work. That is the case if it
// covers messages that no ACK has named, while an older transaction has acknowledged nothing of their subscription.
func (t *transactions) checkCovered(tx *transaction) *gateway.Refusal {
	for _, older := range t.open[:slices.Index(t.open, tx)] {
		for _, c := range tx.covered {
			if len(c.run) > 0 && !slices.Contains(older.acked, c.k) {
				return refusal(command.CondIllegalState, "with ack:client it would also consume earlier messages, which "+
					"the open transaction %q may be working on: commit in order, or use ack:client-individual", older.id)
			}
		}
	}
	return nil
}

func (t *transactions) onFinish(r *request, f *stomp.Frame) *gateway.Refusal {
	tx, no := t.of(f)
	if no != nil {
		return no
	}
	if tx.commits = f.Command == "COMMIT"; tx.commits {
		if no = cmp.Or(t.name(tx, f), t.checkCovered(tx)); no != nil {
			tx.gw.Fail(no)
		}
	}
	t.open = slices.DeleteFunc(t.open, func(other *transaction) bool { return other == tx })
	tx.enlist(nil)
	return tx.gw.Finish(gateway.Decision{Rollback: !tx.commits, ByCause: true, Receipt: r})
}

// name makes the state record a commit's outcome under the name in its header oncemq-tx. The transaction's own id is
// such a name too if it begins with the connection's token, because some libraries cannot add a header to COMMIT.
func (t *transactions) name(tx *transaction, f *stomp.Frame) *gateway.Refusal {
	text, asked := f.Lookup(headerTx)
	if !asked {
		if text = tx.id; t.token.IsZero() || !strings.HasPrefix(text, t.token.String()) {
			return nil
		}
	}
	name, operations, err := command.ParseTokenTx(text)
	if err != nil {
		return badName(text)
	} else if name.Session() == t.token {
		t.tokenUsed = t.c.gw.Now()
	}
	return tx.gw.Name(name, operations)
}

func badName(text string) *gateway.Refusal {
	return refusal(command.CondInvalid, "%.100q is not a transaction's name: write the %s of CONNECTED, a slash, and a "+
		"number from 1", text, headerToken)
}

// Finished answers COMMIT with a RECEIPT only if the transaction has committed.
func (tx *transaction) Finished(receipt any, result gateway.Result) {
	r := receipt.(*request)
	if result.Status == gateway.Done || !tx.commits {
		r.ok()
		return
	}
	if result.Outcome == command.TxExpired {
		result.Cause.Reason = reasonTokenUnknown
	}
	r.counted, r.headers = true, []stomp.Header{{Name: headerOutcome, Value: command.TxRolledBack.String()}}
	r.finish(tx.c.rolledBack(result.Cause))
}

func (c *conn) rolledBack(cause gateway.Cause) *gateway.Refusal {
	why := cause.Reason
	if cause.Refusal != nil {
		why = cause.Refusal.Description
	} else if why == command.ReasonReused {
		why = "its name was used before, or its outcome was asked for before the commit"
	}
	condition := command.CondRolledBack
	if c.extended {
		condition = causeOf(cause)
	}
	no := refusal(condition, "the transaction was rolled back: %s", why)
	if cause.Refusal != nil {
		no.Full = cause.Refusal.Full
	}
	return no
}

// No transaction is numbered, and each delivery is settled once.
func (*transaction) Begun(any)     {}
func (*transaction) Broken(string) {}

func (*transaction) OnRollback(gateway.Cause, gateway.RollbackStage) (command.Disposition, bool) {
	return command.Disposition{}, false
}

// onQuestion answers a SEND to $oncemq.outcome in its RECEIPT. An undecided transaction is first recorded as rolled
// back, so a COMMIT that arrives later fails, and the answer stays true (C3).
func (t *transactions) onQuestion(r *request, f *stomp.Frame) *gateway.Refusal {
	name, _, err := command.ParseTokenTx(f.Get(headerTx))
	if r.receipt == "" || f.Get(headerTx) == "" {
		return refusal(command.CondInvalid, "a SEND to %s needs the headers %s and receipt", gateway.AddressOutcome, headerTx)
	} else if err != nil {
		return badName(f.Get(headerTx))
	}
	t.c.gw.AskOutcome(name, true, func(a gateway.Answer) {
		var answer stomp.Frame
		if a.Refusal == nil {
			answer.Add(headerOutcome, a.Outcome.String())
			answer.Add(headerReason, a.Reason)
		}
		r.headers = answer.Headers
		r.finish(a.Refusal)
	})
	return nil
}

// tokensToClose returns the tokens that a CONNECT or DISCONNECT gives back.
func tokensToClose(f *stomp.Frame) (tokens []command.SessionID, no *gateway.Refusal) {
	list := f.Get(headerClose)
	if list == "" {
		return nil, nil
	}
	for text := range strings.SplitSeq(list, ",") {
		token, ok := command.ParseToken(text)
		if !ok || len(tokens) == maxClosedTokens {
			return nil, refusal(command.CondInvalid, "the header %s needs up to %d tokens, separated by commas",
				headerClose, maxClosedTokens)
		}
		tokens = append(tokens, token)
	}
	return tokens, nil
}

// closeTokens gives tokens back. A token that the state refuses to close just expires later, which is no reason to fail
// the client's login or its goodbye.
func (t *transactions) closeTokens(tokens []command.SessionID) {
	for _, token := range tokens {
		t.c.gw.CloseToken(token, func(*gateway.Refusal) {})
	}
}

func (t *transactions) setToken(token command.SessionID) { t.token, t.tokenUsed = token, t.c.gw.Now() }

// checkToken makes an idle client reconnect for a new token. Otherwise its next commit would fail, and its outcome
// could not be asked for.
func (t *transactions) checkToken(now time.Time) {
	if !t.token.IsZero() && now.Sub(t.tokenUsed) >= tokenLife {
		t.c.gw.Force("the connection's transaction token was not used for 23 hours: connect again for a new one")
	}
}

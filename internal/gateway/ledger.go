package gateway

import (
	"cmp"
	"math"
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// Ledger records what a connection has done, for a client that reconnects by itself but cannot resume a session or ask
// for an outcome. It needs a Hello.Nonce and feature level 5.
//
// It has two sessions in the state. One keeps the notes of this connection's latest commits under a token. The other
// passes from connection to connection, and keeps the numbers of the client's sends.
type Ledger struct {
	c            *Conn
	notes, sends command.SessionID
	earlier      []command.Ledger
	commits      uint64
}

// Note asks for a commit to be entered in the connection's Ledger, if that is open.
type Note struct {
	// Text has at most MaxReason bytes. If it is empty, nothing is entered.
	Text string
	// Keep is how many answers to commits the client can await at once, from 1 to command.MaxUnknown. Answers arrive
	// in order, so it has those of all older commits.
	Keep int
}

// sendsNonce opens the session that numbers the sends. No token leads to it, because it is not the hash of a secret.
var sendsNonce = [16]byte{1}

// Ledger returns the connection's ledger.
func (c *Conn) Ledger() *Ledger { return &c.ledger }

// Open opens the ledger of an open connection with a random secret. done is called once, unless the connection ends
// first. Afterwards, every session of the connection can have Numbered producers.
func (l *Ledger) Open(secret [16]byte, done func(command.LedgerToken, *Refusal)) {
	token := command.LedgerToken{Secret: secret}
	var first *Refusal
	l.openSession(sendsNonce, func(id command.SessionID, r *Refusal) {
		l.sends, first = id, r
		l.earlier = slices.DeleteFunc(l.earlier, func(x command.Ledger) bool { return x.Session == id })
	})
	l.openSession(token.Nonce(), func(id command.SessionID, r *Refusal) {
		l.notes, token.Session = id, id
		done(token, cmp.Or(first, r))
	})
}

func (l *Ledger) openSession(nonce [16]byte, done func(command.SessionID, *Refusal)) {
	request := l.c.expectFunc(command.EffectSessionOpened, func(e *command.Effect) {
		if detail, ok := e.Detail.(*command.SessionOpened); ok {
			done(detail.Session, nil)
			return
		}
		done(command.SessionID{}, refusalOr(e, command.CondInternal, "the session can't be opened"))
	})
	l.c.records.add(&command.SessionOpen{Conn: l.c.id, Nonce: nonce, Rollback: true, Request: request})
}

// Unread returns the notes of the client's earlier connections that came after the one whose ledger it has read. read
// is zero if it has read none.
func (l *Ledger) Unread(read command.SessionID) (notes []string) {
	after := slices.IndexFunc(l.earlier, func(x command.Ledger) bool { return x.Session == read })
	for _, x := range l.earlier[after+1:] {
		notes = append(notes, x.Notes...)
	}
	return notes
}

// LogUnanswered tells the operator that the client may have taken these committed transactions for rolled back. An
// empty list means that they are not known.
func (l *Ledger) LogUnanswered(transactions []string) {
	if tell := l.c.opts.Unanswered; tell != nil {
		tell(transactions)
	}
}

// DropEarlier deletes the ledgers of the client's earlier connections, which voids their tokens.
func (l *Ledger) DropEarlier() {
	for _, x := range l.earlier {
		// Only a session's connection can end it.
		l.c.records.add(&command.SessionOpen{Conn: l.c.id, Session: x.Session})
		l.drop(x.Session)
	}
	l.earlier = nil
}

// Alive reports that the client has answered Codec.Heartbeat, so that its token cannot end the connection.
func (l *Ledger) Alive() {
	if !l.notes.IsZero() {
		l.c.records.add(&command.Fence{Conn: l.c.id, Session: l.notes, Step: command.FenceAlive})
	}
}

// Close deletes all records of a client that will not come back.
func (l *Ledger) Close() {
	l.DropEarlier()
	l.drop(l.notes)
	l.drop(l.sends)
}

func (l *Ledger) drop(id command.SessionID) {
	if !id.IsZero() {
		l.c.records.add(&command.SessionEnd{Conn: l.c.id, Session: id, Known: command.Known{Through: math.MaxUint64}})
	}
}

// enter makes a commit record its note.
func (l *Ledger) enter(commit *command.Commit, note Note) {
	if note.Text == "" || l.notes.IsZero() {
		return
	}
	l.commits++
	commit.Tx = command.NewTxID(l.notes, l.commits)
	commit.Note = note.Text
	commit.Known = command.Known{Through: l.commits - min(l.commits, uint64(note.Keep))}
}

// numbering returns the session that keeps the numbers of this session's sends, or the zero ID.
func (s *Session) numbering() command.SessionID { return cmp.Or(s.id, s.c.ledger.sends) }

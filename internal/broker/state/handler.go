package state

import (
	"fmt"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// Commands arrive in records, each from one node in one epoch. An epoch is one period in which a node takes part in
// the cluster; its connections end with it. A record with node 0 holds the leader's system commands.

// handler executes the commands of one kind, in two steps.
type handler struct {
	kind command.Kind
	// check only reads. It decides whether the command proceeds, is refused or is ignored, and leaves its findings in
	// the plan. The plan already has the command's connection.
	check func(command.Command, *plan) checkResult
	// change cannot fail.
	change func(command.Command, *plan)
}

// pointerTo is the command type *T.
type pointerTo[T any] interface {
	*T
	command.Command
}

// on returns the handler for the type of command that both steps take. change emits the answer, if there is one.
func on[T any, C pointerTo[T]](check func(C, *plan) checkResult, change func(C, *plan)) handler {
	return handler{
		kind:   C(new(T)).Header().Kind,
		check:  func(c command.Command, p *plan) checkResult { return check(c.(C), p) },
		change: func(c command.Command, p *plan) { change(c.(C), p) },
	}
}

// answered returns the handler for a request that is always answered at once: with the refusal that check returns, or
// else with the details that change returns.
func answered[T any, C pointerTo[T]](
	en *entry, check func(C, *plan) *command.Refusal, change func(C, *plan) command.Effect,
) handler {
	return on(unlessRefused(check), func(c C, p *plan) {
		details := change(c, p)
		h := c.Header()
		en.reply(p.conn, h.Answer, *h.Request, &details)
	})
}

// unlessRefused makes a check step from a function that returns a refusal or nil.
func unlessRefused[C command.Command](check func(C, *plan) *command.Refusal) func(C, *plan) checkResult {
	return func(c C, p *plan) checkResult {
		if no := check(c, p); no != nil {
			return p.refuse(no)
		}
		return proceed
	}
}

func always[C command.Command](C, *plan) checkResult { return proceed }

func neverRefused[C command.Command](C, *plan) *command.Refusal { return nil }

func ignoredIf(stale bool) checkResult {
	if stale {
		return ignore
	}
	return proceed
}

// byKind returns the handlers in a slice that their kinds index. It panics unless each kind has exactly one, so a
// binary with a forgotten command fails every test and never applies an entry.
func byKind(rows []handler) []handler {
	kinds := command.Kinds()
	table := make([]handler, kinds[len(kinds)-1]+1)
	for _, row := range rows {
		if command.New(row.kind) == nil || table[row.kind].check != nil {
			panic(fmt.Sprintf("state: command kind %d is not registered, or has two rows in commands.go", row.kind))
		}
		table[row.kind] = row
	}
	for _, kind := range kinds {
		if table[kind].check == nil && kind != command.KindPart {
			panic(fmt.Sprintf("state: %T has no row in commands.go", command.New(kind)))
		}
	}
	return table
}

// findProposer reports whether the current record may hold a command with this header, and puts its connection into
// the plan. A connection that has ended or belongs to another node or epoch may not, so a late frame from an old
// connection never changes anything (rule C12 in internal/rules.md).
func (m *Machine) findProposer(h *command.Header, p *plan) bool {
	record := &m.entry.record
	if (h.From == command.FromLeader) != (record.Node == 0) {
		return false
	}
	if h.Conn == 0 {
		return h.From != command.FromConn
	}
	p.conn = m.clients.conns[h.Conn]
	return p.conn != nil && p.conn.node == record.Node && p.conn.epoch == record.Epoch
}

// refuse answers a refused command. If it conflicts with another connection, that connection's node is asked to probe
// it. That closes the connection if its client is dead, so that a retry can succeed.
func (m *Machine) refuse(c command.Command, p *plan) {
	h := c.Header()
	if h.Answer == 0 {
		return
	}
	e := m.entry.emitReply(p.conn, h.Answer)
	e.Refusal = p.refusal
	if h.Request != nil {
		e.Request = *h.Request
	}
	if about, ok := c.(command.SubjectNamer); ok {
		about.NameSubject(e)
	}
	if open, ok := c.(*command.SenderOpen); ok {
		e.Detail = m.addresses.missingAddress(open)
	}
	if p.conflict != nil {
		m.entry.emit(p.conflict, command.EffectProbe)
	}
}

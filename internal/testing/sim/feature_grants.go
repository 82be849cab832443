package sim

import (
	"errors"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/client"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// A user, the queue that it may always send to, and the queue that it may send to for a while.
const (
	tenant  = "tenant"
	granted = "granted"
	guarded = "guarded"
)

// grantPhase is the progress of granting and revoking the permission for the guarded queue.
type grantPhase uint8

const (
	notGranted grantPhase = iota
	granting              // asked for, not confirmed
	isGranted
	revoking
	revoked
)

// prober sends to the guarded queue while an operator grants and revokes the permission. Once a change is confirmed
// it holds at every node: no send is accepted without the permission (K2), and none is refused with it (K6).
type prober struct {
	*goClient
	phase grantPhase
	snd   *client.Sender
	open  bool // a send has no answer yet
}

// startGrants creates the user and starts its two clients. The revocation also closes the producer's connection, which
// must not cost it a message.
func (w *workload) startGrants() {
	w.watchQueue(granted, queueRules{})
	w.watchQueue(guarded, queueRules{})
	create := func() command.Command { return &command.UserPut{Rule: command.UserNew, Name: tenant} }
	(&operator{w: w.cluster}).ask(create, func(command.Effect) { // a refusal means that an earlier attempt was applied
		w.setGrants([]string{granted}, func() {
			if w.windingDown {
				return
			}
			p, x := w.newProducer("tenant-sender", granted, 40), &prober{}
			x.goClient = w.newGoClient("tenant-prober", false, x.think)
			p.a.user = tenant
			x.a.user = tenant
			p.pace = 10 * w.knobs.think
			w.jobs = append(w.jobs, p, x)
			x.change(granting, []string{granted, guarded}, func() { x.change(revoking, []string{granted}, func() {}) })
		})
	})
}

// setGrants lets the tenant send to exactly those queues. The revision keeps an unanswered attempt from being applied
// after a later change.
func (w *workload) setGrants(queues []string, next func()) {
	put := func() command.Command {
		c := &command.AccessPut{Subject: command.Subject{Name: tenant}}
		info, _ := w.cluster.machine().Access(c.Subject)
		c.Revision = info.Revision
		for _, q := range queues {
			c.Access.Grants = append(c.Access.Grants, command.Grant{Pattern: q, Perms: command.ClientPerms})
		}
		return c
	}
	w.ops++
	(&operator{w: w.cluster}).ask(put, func(e command.Effect) {
		if e.Refusal != nil { // the revision was out of date
			w.after(50*time.Millisecond, func() { w.setGrants(queues, next) })
			return
		}
		next()
	})
}

// change changes the grants a little later. The phase after asked begins when that is confirmed.
func (x *prober) change(asked grantPhase, queues []string, next func()) {
	x.w.after(x.w.between(300*time.Millisecond, 3*time.Second), func() {
		x.phase = asked
		x.w.setGrants(queues, func() {
			x.phase++
			next()
		})
	})
}

func (x *prober) think() {
	x.a.soon(0, 150*time.Millisecond, func() {
		if !x.w.windingDown && !x.ended() {
			x.probe()
		}
	})
}

func (x *prober) probe() {
	w, began := x.w, x.phase
	if x.snd == nil || x.snd.Err() != nil {
		x.snd = x.s.NewSender(guarded, "")
	}
	m := w.checker.newMessage(guarded)
	m.begun, x.open = true, true
	w.ops++
	s := x.snd.Send(m.payload())
	x.k.then(&s.Op, func() {
		x.open = false
		var refused *amqp.Error
		switch err := s.Err(); {
		case err == nil:
			w.count("send with a grant")
			m.sent = done
			if x.phase == notGranted || began == revoked {
				w.fail("K2", "%s was stored although %s may not send there", m.about(), tenant)
			}
		case errors.Is(err, client.ErrUnknown):
		case errors.As(err, &refused) && refused.Condition == amqp.ErrCondUnauthorizedAccess:
			w.count("send without a grant")
			m.sent = undone
			if began == isGranted && x.phase == isGranted {
				w.fail("K6", "%s is refused although the grant was confirmed before: %v", m.id, err)
			}
		case s.CanResend():
			m.sent = undone
		}
		x.think()
	})
}

func (x *prober) over() bool    { return x.ended() || !x.open && x.s.Opening.Done() }
func (x *prober) about() string { return x.a.name + " probes its permissions" }

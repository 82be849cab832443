package frontend

import (
	"fmt"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/protocol/amqp/engine"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// newRigAsAlice returns a rig whose connections belong to a user with the role client.
func newRigAsAlice(t *testing.T, perSecond uint32) *rig {
	r := newRig(t)
	r.operate(&command.UserPut{Rule: command.UserNew, Name: "alice"})
	r.principal = "alice"
	r.setSendRate(perSecond)
	return r
}

func (r *rig) setSendRate(perSecond uint32) {
	limits := command.Limits{Quotas: command.Quotas{SendRate: perSecond}}
	r.operate(&command.AccessPut{
		Subject: command.Subject{Name: "alice"}, Revision: command.AnyRevision,
		Access: command.Access{Roles: []string{command.RoleClient}, Limits: limits},
	})
}

// during calls step for the given time on the rig's clock, and adds up the results.
func (r *rig) during(d time.Duration, step func() int) (sum int) {
	for end := r.now.Add(d); r.now.Before(end); r.wait(soonTick) {
		sum += step()
	}
	return sum
}

func wantAbout(t *testing.T, what string, got, want int) {
	t.Helper()
	if got < want*9/10 || got > want*12/10 {
		t.Errorf("%s sent %d messages, want about %d", what, got, want)
	}
}

func TestSendRateIsSharedByAUsersSenders(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ rate, senders, seconds int }{{1, 1, 15}, {100, 1, 5}, {100, 4, 5}, {1000, 2, 3}} {
		t.Run(fmt.Sprintf("%+v", c), func(t *testing.T) {
			r := newRigAsAlice(t, uint32(c.rate))
			var floods []func() int
			for i := range c.senders {
				p := r.open(fmt.Sprint("p", i))
				l := p.sender(p.begin(), []string{"q", ""}[i%2])
				floods = append(floods, func() int { return p.flood(l, 1000, addressedTo("q", "m")) })
			}
			each := make([]int, c.senders)
			total := r.during(time.Duration(c.seconds)*time.Second, func() (n int) {
				for i, flood := range floods {
					sent := flood()
					each[i], n = each[i]+sent, n+sent
				}
				return n
			})
			wantAbout(t, "the user", total, c.rate*c.seconds)
			for i, n := range each {
				if n < total/c.senders*2/3 {
					t.Errorf("sender %d got only %d of %d", i, n, total)
				}
			}
			if q, _ := r.log.Machine.Queue("q"); q.Depth != uint64(total) {
				t.Errorf("%d of %d messages are stored", q.Depth, total)
			}
		})
	}
}

func TestSendRateHoldsWithALinkPerMessage(t *testing.T) {
	t.Parallel()
	r := newRigAsAlice(t, 20)
	p := r.open("p")
	s, links := p.begin(), 0
	var l *engine.Link
	wantAbout(t, "the user", r.during(5*time.Second, func() int {
		if l == nil {
			links++
			l = p.sender(s, "q", func(a *amqp.Attach) { a.Name = fmt.Sprint(links) })
		}
		if l.Credit() == 0 {
			return 0
		}
		p.sendText(l, "m")
		testkit.Must(t, l.Detach(true, nil))
		l = nil
		return 1
	}), 100)
}

func TestSendRateChangesUnderAnAttachedSender(t *testing.T) {
	t.Parallel()
	r := newRigAsAlice(t, 0)
	p := r.open("p")
	l := p.sender(p.begin(), "q")
	flood := func() int { return p.flood(l, 1000, text("m")) }
	for _, rate := range []int{10, 200} {
		r.setSendRate(uint32(rate))
		wantAbout(t, fmt.Sprint("at ", rate, " a second, the user"), r.during(5*time.Second, flood), 5*rate)
	}
	r.setSendRate(0)
	r.wait(soonTick)
	if l.Credit() != senderCredit {
		t.Errorf("without a rate the sender has %d credit, want %d", l.Credit(), senderCredit)
	}
}

func TestSendRateYieldsToTheUsersSendsElsewhere(t *testing.T) {
	t.Parallel()
	r := newRigAsAlice(t, 100)
	p := r.open("p")
	l := p.sender(p.begin(), "q")
	began := r.now
	wantAbout(t, "the user", r.during(10*time.Second, func() int {
		r.log.running = r.now.Sub(began).Milliseconds() // otherwise the rig's uptime only counts entries
		r.operate(&command.Publish{Address: "q", Message: text("half the rate"), User: "alice"})
		return 1 + p.flood(l, 1000, text("m"))
	}), 1000)
}

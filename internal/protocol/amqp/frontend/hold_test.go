package frontend

import (
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp/engine"
)

// operate applies an operator's command.
func (r *rig) operate(c command.Command) {
	r.t.Helper()
	r.log.queue = append(r.log.queue, command.Append(nil, c))
	r.pump()
}

func (r *rig) holdAt(pattern string, limit command.PolicyValue) {
	r.t.Helper()
	hold := command.PolicyValue{Setting: command.WhenFull, Number: command.FullHold}
	r.operate(&command.PolicyPut{Request: 1, Pattern: pattern, Values: []command.PolicyValue{limit, hold}})
}

// addressedTo returns a message for the anonymous relay.
func addressedTo(address, body string) []byte {
	return message.AppendAMQPValue(message.AppendProperties(nil, &message.Properties{To: address}), body)
}

// flood sends at most burst messages at a time, until the link gets no more credit, and returns how many it sent.
func (p *pair) flood(l *engine.Link, burst int, message []byte) (sent int) {
	for p.r.pump(); l.Credit() > 0 && sent < 2000; p.r.pump() {
		for range min(burst, int(l.Credit())) {
			p.send(l, engine.Transfer{Payload: [][]byte{message}})
			sent++
		}
	}
	return sent
}

// Rows 59.
func TestHoldStopsASenderAtTheLimit(t *testing.T) {
	message := addressedTo("q", strings.Repeat("x", 100))
	twenty := command.PolicyValue{Setting: command.MaxMessages, Number: 20}
	bytes := command.PolicyValue{Setting: command.MaxBytes, Number: uint64(20 * len(message))}
	for name, c := range map[string]struct {
		address     string
		limit       command.PolicyValue
		late        bool // the policy comes after the attach
		burst, most int
	}{
		"one at a time":       {"q", twenty, false, 1, 20},
		"pipelined":           {"q", twenty, false, 1000, 23},
		"by bytes":            {"q", bytes, false, 1000, 23},
		"policy set later":    {"q", twenty, true, 1000, 23},
		"relayed":             {"", twenty, false, 1, 20},
		"relayed, pipelined":  {"", twenty, false, 1000, 23},
		"relayed, late limit": {"", twenty, true, 1000, 23},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			if !c.late {
				r.holdAt("q", c.limit)
			}
			p := r.open("p")
			l := p.sender(p.begin(), c.address)
			if c.late {
				r.holdAt("q", c.limit)
			}
			if sent := p.flood(l, c.burst, message); sent < 20 || sent > c.most {
				t.Fatalf("stopped after %d messages, want 20 to %d", sent, c.most)
			}
			r.wait(2 * time.Second)
			if l.Credit() != 0 {
				t.Fatalf("the sender has %d credit while the queue is full", l.Credit())
			}
			r.operate(&command.QueuePurge{Request: 2, Name: "q"})
			r.wait(200 * time.Millisecond)
			if sent := p.flood(l, c.burst, message); sent < 20 || sent > c.most {
				t.Fatalf("after a purge: stopped after %d messages, want 20 to %d", sent, c.most)
			}
			r.operate(&command.PolicyDelete{Request: 3, Pattern: "q"})
			r.wait(200 * time.Millisecond)
			if l.Credit() < 100 {
				t.Fatalf("without the policy the sender has %d credit", l.Credit())
			}
		})
	}
}

func TestHoldStopsATransactedSenderAfterItsCommit(t *testing.T) {
	for _, address := range []string{"q", ""} {
		r := newRig(t)
		r.holdAt("q", command.PolicyValue{Setting: command.MaxMessages, Number: 20})
		r.operate(&command.QueueCreate{Request: 2, Name: "q"})
		p := r.open("p")
		s := p.begin()
		k, l := p.coordinator(s), p.sender(s, address)
		id := k.declare()
		for range 30 { // a transaction may be larger than the limit: holding it back would never end
			p.send(l, engine.Transfer{Payload: [][]byte{addressedTo("q", "x")}, State: inTx(id, nil)})
			r.pump()
		}
		k.commit(id)
		r.wantDepth("q", "30/0")
		if l.Credit() != 0 {
			t.Errorf("sender to %q: %d credit after the commit", address, l.Credit())
		}
	}
}

func TestRelayRegainsFullCreditWhereNothingHolds(t *testing.T) {
	r := newRig(t)
	r.holdAt("q", command.PolicyValue{Setting: command.MaxMessages, Number: 20})
	p := r.open("p")
	l := p.sender(p.begin(), "")
	if sent := p.flood(l, 1000, addressedTo("other", "x")); sent < 2000 || l.Credit() < senderCredit/2 {
		t.Errorf("sent %d, and %d credit are left", sent, l.Credit())
	}
}

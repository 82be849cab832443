package frontend

import (
	"bytes"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/protocol/amqp/engine"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// The client's engine ignores the outcomes for a link that it has closed, so the tests look for these descriptors.
const (
	wireDetach   = "\x00\x53\x16"
	wireAccepted = "\x00\x53\x24"
	wireRejected = "\x00\x53\x25"
)

// sendAndClose closes a link right behind some transfers, and forgets the node's earlier output.
func (p *pair) sendAndClose(l *engine.Link, texts ...string) {
	p.r.t.Helper()
	p.r.pump()
	p.output = nil
	for _, s := range texts {
		p.send(l, engine.Transfer{Payload: [][]byte{text(s)}})
	}
	p.cl.Flush() // or the detach would drop them
	testkit.Must(p.r.t, l.Detach(true, nil))
	p.r.pump()
}

func TestOutcomesPrecedeTheAnswerToADetach(t *testing.T) {
	r := newRig(t)
	p := r.open("quarkus")
	l := p.sender(p.begin(), "q")
	r.pump()
	r.operate(&command.PolicyPut{Request: 1, Pattern: "q", Values: []command.PolicyValue{
		{Setting: command.MaxMessages, Number: 1},
	}})
	p.sendAndClose(l, "stored", "refused")
	before, _, answered := bytes.Cut(p.output, []byte(wireDetach))
	if !answered || !bytes.Contains(before, []byte(wireAccepted)) || !bytes.Contains(before, []byte(wireRejected)) {
		t.Errorf("the node has written %q, want both outcomes and then the detach", p.output)
	}
	r.wantDepth("q", "1/0")
}

func TestDetachIsAnsweredAfterASecondInAnOutage(t *testing.T) {
	r := newRig(t)
	p := r.open("quarkus")
	l := p.sender(p.begin(), "q")
	r.pump()
	r.log.held = true
	p.sendAndClose(l, "late")
	p.none(engine.LinkDetached)
	r.wait(maxDetachDelay)
	p.find(engine.LinkDetached)
	p.output = nil
	r.log.held = false
	r.pump()
	if len(p.output) > 0 {
		t.Errorf("the node has written %q for a link that is gone", p.output)
	}
	r.wantDepth("q", "1/0")
}

package frontend

import (
	"reflect"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/protocol/amqp/engine"
)

// Rows 31.
func TestAttachGrantsOnlyWhatIsKept(t *testing.T) {
	const detach, never, kept = amqp.ExpiryLinkDetach, amqp.ExpiryNever, amqp.DurabilityUnsettledState
	for name, c := range map[string]struct{ asked, want amqp.Source }{
		"topic with a timeout": {
			amqp.Source{
				Address: message.Some("topic://t"), Durable: kept, ExpiryPolicy: amqp.ExpiryConnectionClose, Timeout: 300,
			},
			amqp.Source{ExpiryPolicy: detach},
		},
		"durable subscription": {
			amqp.Source{Address: message.Some("topic://t"), Durable: kept, ExpiryPolicy: never, Timeout: 300},
			amqp.Source{Durable: kept, ExpiryPolicy: never},
		},
		"topic that is to move": {
			amqp.Source{Address: message.Some("topic://t"), DistributionMode: amqp.DistributionMove},
			amqp.Source{ExpiryPolicy: detach, DistributionMode: amqp.DistributionCopy},
		},
		"queue": {
			amqp.Source{
				Address: message.Some("q"), Durable: kept, ExpiryPolicy: never, Timeout: 300,
				Capabilities: []message.Symbol{amqp.CapShared, amqp.CapGlobal}, DefaultOutcome: &amqp.Declared{TxnID: []byte{1}},
				Outcomes: []message.Symbol{"x:unknown"},
			},
			amqp.Source{ExpiryPolicy: detach},
		},
	} {
		p := newRig(t).open("c")
		got := p.receiver(p.begin(), "", 0, func(a *amqp.Attach) { a.Source = &c.asked }).Remote().Source
		c.want.Address, c.want.Outcomes, c.want.DefaultOutcome = c.asked.Address, outcomes, &amqp.Released{}
		if len(got.Capabilities) == 0 {
			got.Capabilities = nil
		}
		if !reflect.DeepEqual(*got, c.want) {
			t.Errorf("%s: got %+v, want %+v", name, *got, c.want)
		}
	}
	p := newRig(t).open("c")
	got := p.sender(p.begin(), "q", func(a *amqp.Attach) {
		a.Target.Durable, a.Target.ExpiryPolicy, a.Target.Timeout = kept, never, 300
	}).Remote().Target
	if got.Durable != amqp.DurabilityNone || got.ExpiryPolicy != detach || got.Timeout != 0 {
		t.Errorf("target: got %+v", got)
	}
}

func TestUnknownDistributionModeIsRefused(t *testing.T) {
	p, s := newRig(t).fill("q", "1")
	a := receiverAttach("r", "q")
	a.Source.DistributionMode = "cpy"
	l, _ := p.attach(s, a)
	p.wantDetached(l, amqp.ErrCondNotImplemented)
}

// Rows 11.
func TestSoleConnectionStatesItsPolicies(t *testing.T) {
	sole := func(o *amqp.Open) {
		o.DesiredCapabilities = []message.Symbol{amqp.CapSoleConnection}
		o.Properties = message.Map{{Key: amqp.PropSoleEnforcement, Value: uint32(1)}}
	}
	r := newRig(t)
	told := r.open("c", sole).cl.Remote().Properties
	detection, _ := told.Lookup("sole-connection-detection-policy")
	enforcement, _ := told.Lookup("sole-connection-enforcement-policy")
	if detection != uint32(1) || enforcement != uint32(0) {
		t.Errorf("got detection %v and enforcement %v, want weak (1) and refuse-connection (0)", detection, enforcement)
	}
	if err := r.open("c", sole).find(engine.Closed).Err; !strings.Contains(err.AMQP.Description, "close-existing") {
		t.Errorf("the refusal %v does not name the policy that was asked for", err)
	}
}

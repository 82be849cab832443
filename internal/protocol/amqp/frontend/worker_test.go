package frontend

import (
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

func withOpenProperty(key message.Symbol, value any) func(*amqp.Open) {
	return func(o *amqp.Open) { o.Properties = message.Map{{Key: key, Value: value}} }
}

func TestAnyNameIsAcceptedAndShownAsPrintableText(t *testing.T) {
	for name, want := range map[any]string{
		"Zürich: billing 2.1":    "Zürich: billing 2.1",
		"a\x1b[2J\nb\u202e":      "a?[2J?b?",
		strings.Repeat("ü", 200): strings.Repeat("ü", 127),
		int32(7):                 "",
	} {
		p := newRig(t).open("c", withOpenProperty(amqp.PropName, name))
		if got := p.fe.Activity(p.r.now).Connections[0].Name; got != want {
			t.Errorf("%q is shown as %q, want %q", name, got, want)
		}
	}
}

func TestLongTransactionsEscapeOnlyTheDefaultIdleTimeout(t *testing.T) {
	for name, test := range map[string]struct {
		long        bool
		idle, total time.Duration
		commits     bool
	}{
		"asked":           {long: true, commits: true},
		"not asked":       {},
		"tx-idle-timeout": {long: true, idle: time.Minute},
		"tx-timeout":      {long: true, total: time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, settings{Dev: true, IdleTimeout: time.Hour, TxIdle: test.idle, TxTotal: test.total})
			p := r.open("c", withOpenProperty(amqp.PropLongTransactions, test.long))
			s := p.begin()
			k := p.coordinator(s)
			id := k.declare()
			p.sendIn(id, p.sender(s, "out"), "x")
			r.wait(70 * time.Second)
			if test.commits {
				k.commit(id)
			} else {
				_ = wantRejected(t, k.discharge(id, false), amqp.ErrCondTransactionTimeout)
			}
		})
	}
}

func TestRefusalNamesAFullAddressInAField(t *testing.T) {
	r := newRig(t)
	limit := []command.PolicyValue{{Setting: command.MaxBytes, Number: 100}}
	r.operate(&command.PolicyPut{Request: 1, Pattern: "q", Values: limit})
	body := strings.Repeat("x", 60)
	p, s := r.fill("q", body)
	out := p.sender(s, "queue://q")
	sends := p.sendText(out, body, body+body)
	k := p.coordinator(s)
	id := k.declare()
	p.sendIn(id, out, body)
	for refusal, want := range map[*amqp.Error]any{
		wantRejected(t, sends[0], amqp.ErrCondResourceLimitExceeded):             "q",
		wantRejected(t, sends[1], command.CondTooLarge):                          nil,
		wantRejected(t, k.discharge(id, false), amqp.ErrCondTransactionRollback): "q",
	} {
		if got, _ := refusal.Info.Lookup(string(amqp.InfoFull)); got != want {
			t.Errorf("%v names %v, want %v", refusal, got, want)
		}
	}
}

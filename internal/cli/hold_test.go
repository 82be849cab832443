package cli

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// payouts is a node with a consumer of one address.
type payouts struct {
	operator
	client   *oncemq.Client
	receiver *oncemq.Receiver
}

func startPayouts(t *testing.T, source string, commands ...string) *payouts {
	n := startNode(t, filepath.Join(t.TempDir(), "n1"))
	p := &payouts{operator: operator{t, n.admin}}
	for _, line := range commands {
		p.run(exitOK, line)
	}
	var err error
	p.client, err = oncemq.Dial(t.Context(), n.url, nil)
	testkit.Must(t, err)
	t.Cleanup(func() { _ = p.client.Close(context.WithoutCancel(t.Context())) })
	session, err := p.client.OpenSession(t.Context(), nil)
	testkit.Must(t, err)
	p.receiver, err = session.NewReceiver(t.Context(), source, nil)
	testkit.Must(t, err)
	return p
}

func (p *payouts) send(to string, m *oncemq.Message) {
	m.GroupID = "ann"
	testkit.Must(p.T, p.client.Send(p.Context(), to, m))
}

func (p *payouts) receive() *oncemq.Delivery {
	ctx, cancel := context.WithTimeout(p.Context(), testkit.Patience)
	defer cancel()
	d, err := p.receiver.Receive(ctx)
	testkit.Must(p.T, err)
	return d
}

func (p *payouts) reject() { testkit.Must(p.T, p.receive().Reject(p.Context(), "no such account")) }

func (p *payouts) file(content string) string {
	name := filepath.Join(p.TempDir(), "body")
	testkit.Must(p.T, os.WriteFile(name, []byte(content), 0o600))
	return name
}

func TestOperatorCorrectsAMessageOnHold(t *testing.T) {
	for kind, source := range map[string]string{"queue": "payouts", "topic": "topic://payouts::bank"} {
		t.Run(kind, func(t *testing.T) {
			p := startPayouts(t, source, kind+" create payouts on-dead-letter=hold history=1h")
			to := strings.TrimSuffix(source, "::bank")
			p.send(to, &oncemq.Message{ID: "may", Value: `{"iban": 0}`, ContentType: "application/json"})
			p.send(to, &oncemq.Message{ID: "june", Value: "{}"})
			p.reject()

			why := p.run(exitOK, kind+" why payouts")
			wantText(t, "why", why, "1 message on hold", "on-hold", "no such account", "--body FILE", "it is on hold (")
			wantText(t, "its attempts", p.run(exitOK, kind+" why payouts -o json"), `"attempts":1,`)
			wantText(t, "trace", p.run(exitOK, "trace may"), "is on hold until an operator")
			wantText(t, "status", p.run(exitOK, "status"), "on hold")
			_, id, _ := strings.Cut(why, "--body FILE --id ")
			retry := kind + " retry payouts --id " + strings.Fields(id)[0] + " --body "
			wantText(t, "broken JSON", p.run(exitFailed, retry+p.file(`{"iban": `)), "its body is JSON")
			wantText(t, "empty file", p.run(exitFailed, retry+p.file("")), "empty")

			fixed := p.file("\uFEFF{\"iban\": 1}\r\n")
			wantText(t, "correction", p.run(exitOK, retry+fixed), "corrected message")
			wantText(t, "repeat", p.run(exitFailed, retry+fixed), "no message")
			d := p.receive()
			if m := d.Message; m.ID != "may" || m.Value != `{"iban": 1}` {
				t.Fatalf("got %v with the body %q", m.ID, m.Value)
			}
			testkit.Must(t, d.Accept(t.Context()))
			if id := p.receive().Message.ID; id != "june" {
				t.Fatalf("then got %v", id)
			}
			wantText(t, "events", p.run(exitOK, "events audit.corrected"), "queue=payouts")
			wantText(t, "trace", p.run(exitOK, "trace may"), "no such account", "body corrected by")
		})
	}
}

func TestOperatorCorrectsADeadLetter(t *testing.T) {
	p := startPayouts(t, "payouts", "queue create payouts")
	p.send("payouts", &oncemq.Message{ID: "bytes", Data: []byte{1}})
	p.send("payouts", &oncemq.Message{ID: "map", Value: map[string]any{"iban": "0"}})
	p.reject()
	p.reject()
	body := " --body " + p.file("\xff\r\n")
	wantText(t, "no position", p.run(exitWrong, "dlq retry DLQ.payouts"+body), "--position")
	wantText(t, "a map", p.run(exitFailed, "dlq retry DLQ.payouts --position 2"+body), "only text and bytes")
	wantText(t, "bytes", p.run(exitOK, "dlq retry DLQ.payouts --position 1"+body), "1 messages were moved back")
	if m := p.receive().Message; m.ID != "bytes" || string(m.Data) != "\xff\r\n" {
		t.Fatalf("got %v with the body %q", m.ID, m.Data)
	}
	p.wantCount("DLQ.payouts", "1")
	wantText(t, "trace", p.run(exitOK, "trace bytes"), "body corrected by")
}

func TestWhyNamesMaxInFlight(t *testing.T) {
	p := startPayouts(t, "payouts", "queue create payouts max-in-flight=1")
	p.run(exitOK, "msg send payouts first")
	p.run(exitOK, "msg send payouts second")
	p.receive()
	wantText(t, "why", p.run(exitOK, "queue why payouts"), "max-in-flight is 1, and 1 are in flight")
}

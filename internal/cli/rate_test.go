package cli

import (
	"errors"
	"strings"
	"testing"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

func TestWhyNamesTheRateAndTheGroupsOfABacklog(t *testing.T) {
	for setting, want := range map[string]string{
		"max-rate=1/h":    "max-rate is 1/h, so the waiting messages need at least 3h0m0s",
		"group-rate=2/3h": "group-rate is 2/3h, so a group with more messages waits",
	} {
		p := startPayouts(t, "topic://paid::bank", "topic create paid", "topic update paid::bank "+setting)
		for range 4 {
			p.send("topic://paid", &oncemq.Message{})
		}
		testkit.Must(t, p.receive().Accept(t.Context()))
		wantText(t, "why", p.run(exitOK, "topic why paid"), want, "paid::bank",
			`among all 3 waiting messages, group "ann" has 3`)
		_, rate, _ := strings.Cut(setting, "=")
		wantText(t, "policy test", p.run(exitOK, "policy test paid::bank"), rate, "paid::bank", "as the rate limit demands")
		exported := p.run(exitOK, "def export")
		wantText(t, "export", exported, rate)
		p.run(exitOK, "def diff "+p.file(exported))

		p.run(exitOK, "policy rm paid::bank --yes")
		p.receive()
	}
}

func TestPolicyOfASubscriptionGetsAWarningOrARefusal(t *testing.T) {
	p := startPayouts(t, "topic://paid::webhooks", "topic create paid")
	wantText(t, "typo", p.run(exitOK, "policy update paid::webhoks max-rate=5/s"), "limits nothing yet", "webhooks")
	if out := p.run(exitOK, "policy update paid::webhooks max-rate=5/s"); strings.Contains(out, "warning") {
		t.Error(out)
	}
	wantText(t, "another setting", p.run(exitWrong, "policy update paid::webhooks max-failures=3"),
		`max-failures is the same for all subscriptions of a topic, so set it for "paid"`)
}

func TestRetryOfAGroupTakesNoOther(t *testing.T) {
	p := startPayouts(t, "payouts", "queue create payouts redelivery-delay=1h")
	for _, group := range []string{"ann", "bob", "eve"} {
		p.run(exitOK, "msg send payouts text --group "+group)
		testkit.Must(t, p.receive().Fail(t.Context(), errors.New("the bank is down")))
	}
	wantText(t, "with an ID", p.run(exitWrong, "queue retry payouts --group bob --id 1"), "either")
	wantText(t, "a typo", p.run(exitOK, "queue retry payouts --group Bob"), "retrying 0 messages", "no message of group")
	wantText(t, "retry", p.run(exitOK, "queue retry payouts --group bob"), "retrying 1 message ")
	if group := p.receive().Message.GroupID; group != "bob" {
		t.Errorf("got a message of %s", group)
	}
}

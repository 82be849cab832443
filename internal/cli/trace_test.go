package cli

import (
	"errors"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/admin/trace"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

func traceTellsTheStory(o operator, n testNode) {
	// An earlier queue of this name leaves a gap in its history.
	o.all("queue create story.parked", "msg send story.parked old", "queue delete story.parked --yes")
	o.all("policy set story.* history=1h", "queue create story.in", "msg send story.in figs --id order-1")
	const waiting = "now                  waits in story.in at position 1, delivery-count 0\n"
	if got := o.run(exitOK, "trace order-1 --in story"); !strings.HasPrefix(got, waiting) {
		o.Errorf("a waiting message:\n%s", got)
	}
	ctx := o.Context()
	client, err := oncemq.Dial(ctx, n.url, &oncemq.Config{ClientID: "billing-1", Name: "billing"})
	testkit.Must(o, err)
	defer disconnect(client)
	session, err := client.OpenSession(ctx, nil)
	testkit.Must(o, err)
	in, err := session.NewReceiver(ctx, "story.in", nil)
	testkit.Must(o, err)
	out, err := session.Sender(ctx, "story.out")
	testkit.Must(o, err)
	order, err := in.Receive(ctx)
	testkit.Must(o, err)
	testkit.Must(o, session.InTx(ctx, func(tx *oncemq.Tx) error {
		return errors.Join(tx.Accept(order), tx.Send(ctx, out, &oncemq.Message{ID: "mail\n1"}),
			tx.Send(ctx, out, &oncemq.Message{ID: "receipt-1", CorrelationID: "case-9"}))
	}))
	o.all("queue create story.parked", "msg move story.out story.parked --limit 1")

	got := o.run(exitOK, "trace case-9 --in story")
	got = regexp.MustCompile(`[-\d]{10} [:\d]{8}[-+][:\d]{5}`).ReplaceAllString(got, "yyyy-mm-dd hh:mm:ss+hh:mm")
	got = regexp.MustCompile(`transaction \S+,`).ReplaceAllString(got, "transaction T,")
	wantText(o.T, "the story", got, `yyyy-mm-dd hh:mm:ss+hh:mm  order-1 in story.in
yyyy-mm-dd hh:mm:ss+hh:mm  consumed from story.in by ANONYMOUS (client billing-1); the program is billing
                           in transaction T, which sent 2 messages
                           ├─ "mail\n1 in story.out"
yyyy-mm-dd hh:mm:ss+hh:mm  │  moved from story.out to story.parked by ANONYMOUS
now                        │  waits in story.parked at position 1, delivery-count 0
                           └─ receipt-1 in story.out (found by its correlation-id)
now                           waits in story.out at position 2, delivery-count 0
`, "history reaches back to ", "hh:mm:ss+hh:mm in story.parked")
	wantText(o.T, "a history without a gap", coverageText(&trace.Chain{Reach: []trace.HistoryReach{{Queue: "new"}}}),
		"history is empty in new")
	wantText(o.T, "a consumed message", o.run(exitOK, "trace order-1 --in story -o json"),
		`"messages":[]`, `"state":"consumed"`)
	wantText(o.T, "an unknown ID", o.run(exitFailed, "trace order-0 --in story"), "no queue has", "history reaches")
	wantText(o.T, "a wrong limit", o.run(exitWrong, "trace order-1 --max-steps 0"), "1 to 2000")
}

func traceListsAllWaitingMessagesDespiteItsLimit(o operator, _ testNode) {
	o.all("queue create twins", "msg send twins a --id twin", "msg send twins b --id twin")
	wantText(o.T, "JSON", o.run(exitOK, "trace twin --max-steps 1 -o json"), `"body":"b"`, `"truncated":true`)
	wantText(o.T, "text", o.run(exitOK, "trace twin --max-steps 1"), "some messages are left out")
}

func traceTellsAGapAndADelay(o operator, _ testNode) {
	o.all("policy set gap.a history=1h", "queue create gap.a", "queue create gap.b",
		"msg send gap.a figs --id gap-1 --delay 1h", "msg move gap.a gap.b", "msg move gap.b gap.a", "msg copy gap.a gap.b")
	wantText(o.T, "the story", o.run(exitOK, "trace gap-1 --in gap"),
		"moved from gap.a to gap.b", "left gap.b (moved)", "delayed until 2", "the same message, or a copy of it:")
}

func browseTakesTimesAndSubscriptions(o operator, _ testNode) {
	o.all("policy set desk history=1h", "topic create desk", "sub create desk early", "msg send desk a",
		"sub create desk late", "msg send desk b", "sub purge desk early --yes")
	for line, want := range map[string]string{
		"desk::late": "2\n", "desk::early": "", "$history.desk --since 1h --newest-first": "2\n1\n",
		"$history.desk --until yesterday": "",
	} {
		if got := o.run(exitOK, "msg browse -o name "+line); got != want {
			o.Errorf("%s: got %q, want %q", line, got, want)
		}
	}
	wantText(o.T, "a topic", o.run(exitFailed, "msg browse desk --since now"), "only a history")
}

func traceNamesTheSourceOfARoute(o operator, _ testNode) {
	o.all("queue create way.in", "queue create way.out", "route add way --from way.in --to way.out",
		"msg send way.in figs --id routed-1")
	wantText(o.T, "a routed message", o.run(exitOK, "trace routed-1 --in way"), "by a route from way.in")
}

func TestSearchForTextDoesNotClaimThatAHandlerSentNothing(t *testing.T) {
	t.Parallel()
	got := matchesText([]trace.ChainStep{{State: "consumed", Left: time.Now(), Commit: "1", Transaction: "T"}})
	if strings.Contains(got, "sent nothing") || !strings.Contains(got, "in transaction T; a trace of") {
		t.Errorf("a match whose outbox was not followed:\n%s", got)
	}
}

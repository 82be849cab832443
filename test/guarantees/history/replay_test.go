package history

import (
	"fmt"
	"net/http"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/message/forward"
	"github.com/oncemq/oncemq/internal/security/auth"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

func TestReplay(t *testing.T) {
	s := newSite(t, 1)
	s.scenario("continues without later messages or its own copies", continuesAsItBegan)
	s.scenario("sends a second time only with a new name", needsANameToRepeat)
	s.scenario("begins once for requests at the same moment", beginsOnce)
	s.scenario("reports what the history has lost", reportsLosses)
	s.scenario("needs a complete history, or consent", needsACompleteHistory)
	s.scenario("takes no sender's word for a copy", ignoresClaimedCopies)
	s.scenario("selects by time, selector and reason", selects)
	s.scenario("reaches only its own subscription", keepsToItsSubscription)
	s.scenario("takes no route and displaces nothing", displacesNothing)
	s.scenario("needs its permissions until the end", needsPermissions)
	s.scenario("finds its records after slips of the operator", survivesSlips)
	s.scenario("has a prepared message only after its commit", waitsForTheDecision)
	s.scenario("warns alike in the command and the API", warnsAlike)
}

func warnsAlike(s *site) {
	s.pass("warn", 1, 1)
	s.run("queue create aside", "")
	s.run("route add away --from warn --to aside", "")
	preview := func(request adminapi.ReplayRequest) adminapi.ReplayReport {
		request.DryRun = true
		return must(s.api().Replay(s.ctx, "warn", request, func(adminapi.ReplayReport) {}))
	}
	said := s.run("msg replay warn --new-work --dry-run",
		"the copies get new IDs.*without --until.*skipped as a duplicate.*their own group.*nobody reads[^\n]*")[0]
	r := preview(adminapi.ReplayRequest{NewWork: true})
	if got := strings.Join(append(r.Notes, r.Warnings...), "\nwarning: "); got != said {
		s.t.Errorf("the API says:\n%s\nand the command:\n%s", got, said)
	}
	if r = preview(adminapi.ReplayRequest{NewWork: true, Until: "0s", To: "aside"}); len(r.Warnings) != 1 {
		s.t.Errorf("with an end and another queue, the warnings are %q", r.Warnings)
	}
	s.run("msg replay warn --same-work --name done", "")
	r = preview(adminapi.ReplayRequest{Name: "done", Resume: true, UTCOffsetSeconds: 2 * 3600})
	if !strings.Contains(fmt.Sprint(r.Warnings), "+02:00, and it is already complete") {
		s.t.Errorf("the warnings of a complete replay are %q", r.Warnings)
	}
}

func waitsForTheDecision(s *site) {
	s.send("sales", 1, 1, order)
	bills := must(s.session.Sender(s.ctx, "bills"))
	s.run("queue create ledger", "")
	s.run("route add book --from bills --to ledger --copy", "")
	from := must(s.session.NewReceiver(s.ctx, "sales", nil))
	tx := must(s.session.Begin(s.ctx))
	check(tx.Accept(must(from.Receive(s.ctx))))
	check(tx.Send(s.ctx, bills, order(2)))
	check(tx.Prepare(s.ctx, "sale-1"))
	check(from.Close(s.ctx))
	s.run("msg replay --same-work sales", "^0 messages were")
	check(s.client.CommitPrepared(s.ctx, "sale-1"))
	s.run("trace order-1 --in sales|bills|ledger", "in transaction sale-1.*order-2 in bills.*order-2 in ledger")
	s.run("msg replay --same-work sales", "^1 messages were")
	s.wantWaiting("sales", 1)
}

func survivesSlips(s *site) {
	s.run("policy set slip history=7d", "")
	s.send("slip", 1, 4, order)
	for _, rm := range []string{"msg rm slip --position 1", "msg rm slip -s n=2", "queue purge slip", "queue rm slip"} {
		s.run(rm+" --yes", "warning: the messages stay in .*history.slip")
	}
	s.fails("policy set slip history=7", "add a unit")
	s.fails("policy set slip max-messages=9 --yes", "may drop its history")
	s.run("queue create slip", "")
	s.run("msg replay slip --reason removed,purged", "^4 messages were")
	s.wantWaiting("slip", 1, 2, 3, 4)
	s.run("policy set slip max-messages=9 history=0 --yes", "was set")
}

func continuesAsItBegan(s *site) {
	const command = "msg replay --same-work full --since 1h --wait 0"
	s.pass("full", 1, 5)
	s.run("policy set full max-messages=3", "")
	s.fails(command, "is full.* 3 of 5 messages")
	s.wantWaiting("full", 1, 2, 3)
	s.consume("full", 3)
	s.pass("full", 6, 7)
	name := s.fails("msg replay --same-work full --since 70m", `continue that with --resume (\S+),`)[1]
	s.run("msg replay full --dry-run --resume "+name, "^2 messages would be")
	s.run(command, "^2 messages were replayed to full, after 3 in earlier runs")
	s.wantWaiting("full", 4, 5)
	s.run("msg replays full", name+" +complete +5 +5")
}

func needsANameToRepeat(s *site) {
	s.pass("again", 1, 3)
	s.run("msg replay again --dry-run", "needs --same-work or --new-work.*^3 messages would be")
	s.fails("msg replay again --yes", "nothing was sent.*add --same-work")
	s.fails("msg replay again --same-work --new-work", "choose either")
	_, err := s.api().Replay(s.ctx, "again", adminapi.ReplayRequest{}, func(adminapi.ReplayReport) {})
	if adminapi.StatusOf(err) != http.StatusBadRequest {
		s.t.Errorf("a request that chooses no kind of work: %v", err)
	}
	s.run("msg replay again --new-work", "^3 messages were")
	first := s.consume("again", 3)[0]
	s.fails("msg replay again --new-work", "nothing was sent.*add a new --name")
	s.run("msg replay --same-work again --name second", "an earlier replay.*^3 messages were")
	s.run("msg replay --same-work again --name second", "warning: .* already complete.*^0 messages were")
	s.fails("msg replay again --name second --new-work", "other options")
	s.wantWaiting("again", 1, 2, 3)
	second := s.consume("again", 3)[0]
	if first.ID == "order-1" || second.ID != first.ID || second.Properties["oncemq_replay"] != "second" {
		s.t.Errorf("the copies are %+v and %+v", first, second)
	}
}

func beginsOnce(s *site) {
	s.pass("race", 1, 600)
	api := s.api()
	var runs sync.WaitGroup
	for i := range 8 {
		runs.Go(func() {
			request := adminapi.ReplayRequest{SameWork: true, Since: fmt.Sprint(1+i%2, "h")}
			_, err := api.Replay(s.ctx, "race", request, func(adminapi.ReplayReport) {})
			if err != nil && adminapi.StatusOf(err) != http.StatusConflict {
				s.t.Error(err)
			}
		})
	}
	runs.Wait()
	s.wantWaiting("race", numbers(1, 600)...)
}

func reportsLosses(s *site) {
	const command = "msg replay --same-work lost --wait 0"
	s.pass("lost", 1, 6)
	s.run("policy set lost max-messages=2", "")
	s.fails(command, "2 of 6")
	s.consume("lost", 2)
	s.run("msg rm $history.lost -s n=3 --yes", "")
	s.fails(command, "4 of 6")
	s.wantWaiting("lost", 4, 5)
	s.run("queue purge $history.lost --yes", "")
	s.consume("lost", 2)
	s.fails(command, "2 of 6 messages were dropped or erased")
	s.wantWaiting("lost")
}

func needsACompleteHistory(s *site) {
	s.run("policy set late history=0 --yes", "")
	s.pass("late", 1, 1)
	s.run("policy set late history=1d", "")
	s.fails("msg replay --same-work late --since 1h", "nothing was sent.*--partial")
	cluster.Hold(5 * time.Millisecond)
	s.pass("late", 2, 4)
	s.run("msg replay late --dry-run", "needs a later --since, or --partial.*^3 messages would be")
	since := s.fails("msg replay --same-work late --since 1h", `complete only since (\S+);`)[1]
	s.run("msg replay late --dry-run --since "+since, "^3 messages would be")
	s.run("msg rm $history.late -s n=3 --yes", "")
	s.fails("msg replay --same-work late --since "+since, "--partial")
	s.wantWaiting("late")
	s.run("msg replay --same-work late --since 1h --partial",
		"warning: the history is known to be complete only.*^2 messages were")
	s.wantWaiting("late", 2, 4)
}

func ignoresClaimedCopies(s *site) {
	s.pass("claims", 1, 1)
	s.run("msg replay --same-work claims", "^1 messages were")
	replayed := s.consume("claims", 1)[0]
	s.send("claims", 2, 2, func(n int) *oncemq.Message {
		replayed.Value = int64(n)
		return replayed
	})
	s.consume("claims", 1)
	s.run("msg replay --same-work claims --name both", "^2 messages were")
	s.wantWaiting("claims", 1, 2)
}

func selects(s *site) {
	s.pass("some", 1, 2)
	cluster.Hold(5 * time.Millisecond)
	s.pass("some", 3, 5)
	s.send("some", 6, 6, order)
	s.run("msg rm some --limit 1 --yes", "")
	third := time.UnixMilli(s.records("some", 6)[3].Time).In(time.FixedZone("", -5*3600)).Format(time.RFC3339Nano)
	s.run("msg replay --same-work some -s n<>4 --since "+third, "left out: 1 removed.*^2 messages were")
	s.run("msg replay --same-work some --since 2d --until "+third, "^2 messages were")
	s.run("msg replay some --reason removed,purged", "^1 messages were")
	s.wantWaiting("some", 3, 5, 1, 2, 6)
	s.fails("msg replay some --since 2200-01-01", "in the future")
	s.fails("msg replay some --since 1h --until 2h", "not before")
	s.fails("msg replay some --since=", "is empty")
	s.fails("msg replay some --to nowhere --dry-run", "no queue")
	s.fails("msg replay somex", "check the name")
	s.fails("msg replay $history.some", "not its history")
}

func keepsToItsSubscription(s *site) {
	subscribe := func(topic, name, selector string) *oncemq.Receiver {
		return must(s.session.NewReceiver(s.ctx, "topic://"+topic, &oncemq.ReceiverOptions{
			Subscription: &oncemq.Subscription{Name: name, Durable: true}, Selector: selector,
		}))
	}
	all := []*oncemq.Receiver{
		subscribe("news.eu", "till", ""), subscribe("news.eu", "picky", "n = 2"), subscribe("news.#", "archive", ""),
	}
	wantReceived := func(want string) {
		s.t.Helper()
		got := make([][]int, len(all))
		for i, r := range all {
			for d, err := r.ReceiveNoWait(s.ctx); err == nil; d, err = r.ReceiveNoWait(s.ctx) {
				got[i] = append(got[i], numberOf(d.Message))
				check(d.Accept(s.ctx))
			}
		}
		if fmt.Sprint(got) != want {
			s.t.Fatalf("the subscriptions got %v, want %s", got, want)
		}
	}
	s.send("topic://news.eu", 1, 2, order)
	wantReceived("[[1 2] [2] [1 2]]")
	s.fails("msg replay news.eu", "is a topic")
	s.fails("msg replay news.eu::till --to news.eu", "is a topic")
	s.run("msg replay --same-work news.eu::till", "^2 messages were")
	wantReceived("[[1 2] [] []]")
	s.run("msg replay --same-work news.#::archive", "^2 messages were")
	wantReceived("[[] [] [1 2]]")
	s.run("msg replay --same-work news.eu::till --to news.eu::picky", "^1 messages were.* 1 skipped")
	wantReceived("[[] [2] []]")
}

func displacesNothing(s *site) {
	s.pass("old", 1, 3)
	s.run("policy set ring max-messages=3 when-full=ring --yes", "")
	s.send("ring", 9, 9, order)
	s.run("route add back --from ring --to old", "")
	s.fails("msg replay --same-work old --to ring --wait 0", "nobody reads .ring.*would push out")
	s.wantWaiting("ring", 9, 1, 2)
	s.wantWaiting("old")

	s.run("policy set old last-value-key=n --yes", "")
	s.send("old", 2, 2, order)
	s.run("msg replay --same-work old", "^2 messages were.* 1 skipped")
	s.wantWaiting("old", 2, 1, 3)
	if newer := s.consume("old", 3)[0]; newer.Properties[forward.ReplayProperty] != nil {
		s.t.Error("a copy has replaced a newer value")
	}
}

func needsPermissions(s *site) {
	s.pass("bank", 1, 3)
	s.run("queue create redo", "")
	s.run("policy set redo max-messages=1", "")
	s.run("user add ann --password-file -", "")
	ann := s.api()
	ann.Token = auth.Password(s.run("token add ann work", `omq_\S+`)[0])
	wantDenied := func(request adminapi.ReplayRequest, reason string, progress func(adminapi.ReplayReport)) {
		s.t.Helper()
		_, err := ann.Replay(s.ctx, "bank", request, progress)
		if adminapi.StatusOf(err) != http.StatusForbidden || !strings.Contains(err.Error(), reason) {
			s.t.Fatalf("got %v, want a refusal with %q", err, reason)
		}
	}
	ignore := func(adminapi.ReplayReport) {}
	request := adminapi.ReplayRequest{
		Name: "fix", To: "redo", Selector: "secret IS NULL", WaitMillis: 600_000, SameWork: true,
	}
	for lacking, grants := range map[string]string{
		"manage": "bank=browse,consume,send redo=send", "browse": "bank=manage redo=send",
		"send": "bank=manage,browse,send redo=view",
	} {
		s.run("grant set ann "+grants, "")
		wantDenied(request, "lacks the "+lacking, ignore)
	}
	s.run("grant set ann bank=manage,browse,send redo=send", "")
	revoke := sync.OnceFunc(func() { s.run("grant set ann redo=view", "") })
	wantDenied(request, "has lost", func(r adminapi.ReplayReport) {
		if r.Sent > 0 {
			revoke()
		}
	})
	wantDenied(adminapi.ReplayRequest{Name: "fix", Resume: true}, "lacks the send", ignore)
	s.wantWaiting("redo", 1)
	s.run("events ^audit.replay -o json", `"ann"`)
	if log := must(os.ReadFile(s.Nodes[0].LogPath)); strings.Contains(string(log), "IS NULL") {
		s.t.Error("the log has the selector")
	}
}

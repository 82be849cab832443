package cli

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/cli/terminal"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// all runs command lines that must succeed.
func (o operator) all(lines ...string) {
	o.Helper()
	for _, line := range lines {
		o.run(exitOK, line)
	}
}

// TestOperatorCommands shares one node between cases that use addresses of their own.
func TestOperatorCommands(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	n := startNode(t, filepath.Join(t.TempDir(), "n1"))
	for name, test := range map[string]func(operator, testNode){
		"commands refuse the other kind":                             commandsRefuseTheOtherKind,
		"the admin API refuses the other kind":                       apiRefusesTheOtherKind,
		"dlq purge spares live messages":                             dlqPurgeSparesLiveMessages,
		"a typo gets a useful hint":                                  typosGetUsefulHints,
		"no output contains escapes":                                 noOutputContainsEscapes,
		"guessed commands work":                                      guessedCommandsWork,
		"the diagnosis routes answer as the commands do":             diagnosisRoutesMatchTheCommands,
		"the diagnosis routes refuse bad requests":                   diagnosisRoutesRefuseBadRequests,
		"positions name exactly their messages":                      positionsNameTheirMessages,
		"a position of another incarnation is refused":               positionsOfAnotherIncarnationAreRefused,
		"lists show sockets, selectors and resources":                listsShowSocketsAndSelectors,
		"a missing record is explained":                              missingRecordIsExplained,
		"a retry that matches nothing warns":                         retryThatMatchesNothingWarns,
		"a dry run fails like the real command":                      dryRunFailsLikeTheRealCommand,
		"double quotes in a stored selector are refused":             doubleQuotesInAStoredSelectorAreRefused,
		"a run with the same key is a duplicate":                     runWithTheSameKeyIsADuplicate,
		"a mistaken move names the mistake":                          mistakenMoveNamesTheMistake,
		"definitions escape direction overrides":                     definitionsEscapeOverrides,
		"trace tells the story":                                      traceTellsTheStory,
		"trace lists all waiting messages despite its limit":         traceListsAllWaitingMessagesDespiteItsLimit,
		"trace names the source of a route":                          traceNamesTheSourceOfARoute,
		"trace tells a gap and a delay":                              traceTellsAGapAndADelay,
		"browse takes times and subscriptions":                       browseTakesTimesAndSubscriptions,
		"top fits 80 columns":                                        topFits80Columns,
		"create says what it made permanent":                         createSaysWhatItMadePermanent,
		"a created subscription keeps its messages for the consumer": createdSubscriptionKeepsMessages,
	} {
		t.Run(name, func(t *testing.T) { test(operator{t, n.admin}, n) })
	}
}

func commandsRefuseTheOtherKind(o operator, _ testNode) {
	o.all("queue create kind.q", "msg send kind.q hello", "topic create kind.t", "sub create kind.t kind",
		"msg send kind.t hello")
	for _, verb := range []string{
		"rm %s", "rm %s --dry-run", "purge %s", "pause %s", "resume %s", "info %s", "why %s", "create %s",
		"update %s max-failures=1",
	} {
		wantText(o.T, verb, o.run(exitFailed, "topic "+fmt.Sprintf(verb, "kind.q")), "is a queue, not a topic")
		wantText(o.T, verb, o.run(exitFailed, "queue "+fmt.Sprintf(verb, "kind.t")), "is a topic, not a queue")
	}
	for _, line := range []string{
		"dlq purge kind.t", "dlq retry kind.t", "msg rm kind.t --limit 1", "msg move kind.t kind.q",
		"msg recv kind.t",
	} {
		wantText(o.T, line, o.run(exitFailed, line), "is a topic, not a queue")
	}
	for _, line := range []string{"sub rm kind.q s", "sub purge kind.q s", "sub create kind.q s"} {
		wantText(o.T, line, o.run(exitFailed, line), "is a queue, not a topic")
	}
	wantText(o.T, "a missing topic", o.run(exitFailed, "topic rm kind.none"), "there is no topic")
	wantText(o.T, "a missing subscription", o.run(exitFailed, "msg browse kind.t::none"), "see oncemq sub ls")
	o.run(exitOK, "msg browse topic://kind.t::kind")
	wantText(o.T, "a missing user", o.run(exitFailed, "token ls none"), "see oncemq user ls")
	wantText(o.T, "a new wildcard", o.run(exitFailed, "sub create kind.* s"), "a consumer must create the first")
	for _, line := range []string{"msg count kind.t::kind", "msg move kind.t::kind kind.q"} {
		wantText(o.T, line, o.run(exitFailed, line), "is a subscription's")
	}
	for _, line := range []string{"queue info kind.q", "sub info kind.t kind"} {
		wantText(o.T, line, o.run(exitOK, line+" -o json"), `"depth":1`, `"paused":false`)
	}
}

func dlqPurgeSparesLiveMessages(o operator, n testNode) {
	o.all("queue create live", "queue create live.parked", "msg send live a")
	refused := func() {
		o.Helper()
		for _, line := range []string{"dlq purge live", "dlq purge live --yes", "dlq purge live --dry-run"} {
			wantText(o.T, line, o.run(exitFailed, line), "is not a dead-letter queue", "DLQ.live")
		}
		o.wantCount("live", "1")
	}
	refused()
	rejectOne(o, n, "live")
	for _, line := range []string{"dlq retry live", "dlq explain live", "dlq browse live"} {
		wantText(o.T, line, o.run(exitOK, line), "the dead letters of live are in DLQ.live")
	}
	o.all("dlq retry DLQ.live")
	refused()

	rejectOne(o, n, "live")
	o.all("msg move DLQ.live live.parked", "dlq purge live.parked --yes",
		"msg send DLQ.live b", "dlq purge DLQ.live --yes")
	o.wantCount("live.parked", "0")
	o.wantCount("DLQ.live", "0")
	o.all("msg send live.parked c", "policy set live dead-letter-address=live.parked", "dlq purge live.parked --yes")
	o.wantCount("live.parked", "0")
}

// rejectOne dead-letters the first message of a queue.
func rejectOne(o operator, n testNode, queue string) {
	o.Helper()
	check := func(err error) {
		o.Helper()
		if err != nil {
			o.Fatal(err)
		}
	}
	client, err := oncemq.Dial(o.Context(), n.url, nil)
	check(err)
	defer disconnect(client)
	session, err := client.OpenSession(o.Context(), nil)
	check(err)
	receiver, err := session.NewReceiver(o.Context(), queue, nil)
	check(err)
	d, err := receiver.Receive(o.Context())
	check(err)
	check(d.Reject(o.Context(), "poison"))
}

func typosGetUsefulHints(o operator, _ testNode) {
	wantText(o.T, "a flag", o.run(exitWrong, "queue ls --contxt x"),
		`did you mean "--context"?`, "See oncemq queue ls --help")
	wantText(o.T, "a name", o.run(exitFailed, "queue rm ordrs"), "see oncemq queue ls")
	wantText(o.T, "a subscription", o.run(exitFailed, "queue purge prices::audit"), "see oncemq sub --help")
	wantText(o.T, "a member", o.run(exitFailed, "node rm mq9"), `no member has the name "mq9"`)
}

func apiRefusesTheOtherKind(o operator, n testNode) {
	o.all("queue create api.q", "msg send api.q hello")
	for request, want := range map[string]int{
		"DELETE ?kind=topic": 409, "POST /purge?kind=topic": 409, "PUT /pause?kind=topic": 409,
		"DELETE /pause?kind=topic": 409, "GET ?kind=topic": 409, "DELETE ?kind=qeue": 400,
	} {
		method, rest, _ := strings.Cut(request, " ")
		err := adminapi.Call(o.Context(), n.admin, method, adminapi.Path("queues", "api.q")+rest, nil, nil)
		if adminapi.StatusOf(err) != want {
			o.Errorf("%s: %v, want status %d", request, err, want)
		}
	}
	o.wantCount("api.q", "1")
	if err := adminapi.Call(o.Context(), n.admin, http.MethodDelete, adminapi.Path("queues", "api.q"), nil,
		nil); err != nil {
		o.Errorf("a request without a kind: %v", err)
	}
}

func noOutputContainsEscapes(o operator, _ testNode) {
	const evil = "\x1b]0;x\a\u009b2J"
	o.all("queue create evil", "topic create evil.t")
	for line, status := range map[string]int{
		"msg send evil @ --id @ -p @=@": exitOK, "sub create evil.t @": exitOK, "sub ls": exitOK,
		"queue info @": exitFailed, "msg export evil /nowhere/@": exitFailed, "user show @": exitFailed,
		"queue ls --@": exitWrong, "queue ls --context @": exitWrong,
	} {
		if got := o.run(status, strings.ReplaceAll(line, "@", evil)); strings.ContainsAny(got, "\x1b\a\u009b") {
			o.Errorf("%s printed %q", line, got)
		}
	}
	for _, line := range []string{"msg browse evil", "msg get evil 1", "msg get evil 1 -o json", "msg export evil"} {
		if got := o.run(exitOK, line); strings.ContainsAny(got, "\x1b\a\u009b") || !strings.Contains(got, "2J") {
			o.Errorf("%s printed %q", line, got)
		}
	}
	if got := o.run(exitOK, "msg recv evil"); got != evil+"\n" {
		o.Errorf("a program got the body %q, want it unchanged", got)
	}
}

func guessedCommandsWork(o operator, _ testNode) {
	o.all("queue add guess", "policy add guess max-failures=3", "msg send guess pears", "topics create guess.t",
		"subscription add guess.t s")
	for line, want := range map[string]string{
		"status": "leader 1", "cluster show": "leader 1", "queue show guess": "depth:", "queues list": "guess",
		"topic show guess.t": "subscriptions:", "sub show guess.t s": "durable:", "msg show guess 1": "pears",
		"policy show guess": "max-failures=3", "role show admin": "builtin:", "msg ls guess": "pears",
	} {
		wantText(o.T, line, o.run(exitOK, line), want)
	}
	want, _ := execute(o.T, exitOK, "version")
	if got, _ := execute(o.T, exitOK, "--version"); got != want {
		o.Errorf("--version printed %q, want %q", got, want)
	}
}

func topFits80Columns(o operator, _ testNode) {
	long := strings.Repeat("orders.", 20) + "eu"
	o.all("queue create "+long, "queue create "+strings.Repeat("注文", 30))
	screen := o.run(exitOK, "top --once --every 10ms --limit 100")
	for line := range strings.Lines(screen) {
		if terminal.Width(strings.TrimSuffix(line, "\n")) > 80 {
			o.Errorf("too wide: %s", line)
		}
	}
	wantText(o.T, "top", screen, "AGE\n", ".eu ")
	wantText(o.T, "top -o wide", o.run(exitOK, "top --once --every 10ms --limit 100 -o wide"), long)
}

func createdSubscriptionKeepsMessages(o operator, n testNode) {
	o.all("topic create news", "sub create news all", "sub create news big --client-id desk --selector n>1",
		"msg send news one -p n=1", "msg send news two -p n=2")
	wantText(o.T, "a repeat", o.run(exitOK, "sub create news all"), "already there")
	wantText(o.T, "another selector", o.run(exitFailed, "sub create news all --selector n>5"), "exists with another")
	wantText(o.T, "a bad selector", o.run(exitFailed, "sub create news bad --selector n>"), "selector")
	wantText(o.T, "a typo in the user", o.run(exitFailed, "sub create news x --user nobody"), "no user")
	wantText(o.T, "a typo in the topic", o.run(exitFailed, "sub create nwes x"), "no topic")
	c, err := oncemq.Dial(o.Context(), n.url, &oncemq.Config{ClientID: "desk"})
	if err != nil {
		o.Fatal(err)
	}
	defer disconnect(c)
	s, err := c.OpenSession(o.Context(), nil)
	if err != nil {
		o.Fatal(err)
	}
	for want, opts := range map[string]*oncemq.ReceiverOptions{
		"one": {Subscription: &oncemq.Subscription{Name: "all", Durable: true, Shared: true, Global: true}},
		"two": {Subscription: &oncemq.Subscription{Name: "big", Durable: true}, Selector: "n > 1"},
	} {
		r, err := s.NewReceiver(o.Context(), "topic://news", opts)
		if err != nil {
			o.Fatal(err)
		}
		if d, err := r.ReceiveNoWait(o.Context()); err != nil || d.Message.Value != want {
			o.Errorf("subscription %s: got %v, %v; want %q", opts.Subscription.Name, d, err, want)
		}
	}
}

func TestUserWithoutViewPermission(t *testing.T) {
	t.Parallel()
	o := operator{t, startNode(t, filepath.Join(t.TempDir(), "n1")).admin}
	o.all("user add shop --no-password", "user add bank --no-password", "grant set shop #=delete,consume",
		"queue create orders", "topic create prices")
	asShop := " --admin-token-file " + writeTemp(t, "token", o.run(exitOK, "token add shop test"))
	wantText(t, "topic rm", o.run(exitFailed, "topic rm orders --yes"+asShop), "is a queue, not a topic")
	wantText(t, "queue rm", o.run(exitFailed, "queue rm orders"+asShop), "may not view how much", "--yes")
	wantText(t, "queue rm", o.run(exitOK, "queue rm orders --yes"+asShop), "was deleted")
	wantText(t, "its own subscription", o.run(exitOK, "sub create prices s"+asShop), "created for user shop")
	wantText(t, "another user's", o.run(exitFailed, "sub create prices s --user bank"+asShop), "lacks the manage")
}

func TestErrorsHaveAtMostOnePrefix(t *testing.T) {
	for text, want := range map[string]string{
		"oncemq: wrong usage: oncemq: wrong bench setting: --size": "oncemq: wrong usage: wrong bench setting: --size",
		"oncemq: oncemq: refused":                                  "oncemq: refused",
		"f.jsonl: oncemq: refused (last: oncemq: closed)":          "f.jsonl: refused (last: closed)",
		"node in /var/lib/oncemq: oncemq: locked":                  "node in /var/lib/oncemq: locked",
	} {
		if got := errorText(errors.New(text)); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	if _, errs := execute(t, exitWrong, "bench", "send", "--size", "-1"); strings.Count(errs, "oncemq: ") != 1 {
		t.Errorf("bench printed %q", errs)
	}
}

// stuck is a stream that blocks until the test ends, and interrupts the command when that begins to wait for it.
type stuck struct {
	interrupt func()
	end       <-chan struct{}
}

func (s stuck) Read(p []byte) (int, error) { return s.Write(p) }

func (s stuck) Write([]byte) (int, error) {
	s.interrupt()
	<-s.end
	return 0, io.ErrClosedPipe
}

func TestInterruptEndsACommandThatIsStuck(t *testing.T) {
	t.Parallel()
	for _, line := range []string{
		"msg send q", "backup verify -", "def lint -", "user add alice --password-file -", "version",
		"msg import q f --password-file -",
	} {
		ctx, cancel := context.WithCancel(t.Context())
		args := strings.Fields(line)
		if args[0] == "msg" || args[0] == "user" {
			args = append(args, "--admin", deadAddr)
		}
		var errs bytes.Buffer
		s := stuck{cancel, t.Context().Done()}
		if status := runWith(ctx, args, s, s, &errs); status != exitFailed {
			t.Errorf("%s: status %d", line, status)
		}
		wantText(t, line, errs.String(), "interrupted")
		cancel()
	}
}

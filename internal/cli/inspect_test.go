package cli

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/admin/adminapi"
)

func (o operator) must(err error) {
	o.Helper()
	if err != nil {
		o.Fatal(err)
	}
}

// decoded runs a command with -o json.
func decoded[T any](o operator, line string) (answer T) {
	o.Helper()
	o.must(json.Unmarshal([]byte(o.run(exitOK, line+" -o json")), &answer))
	return answer
}

func (o operator) wantBodies(queue, want string) {
	o.Helper()
	var bodies []string
	for _, m := range decoded[adminapi.Previews](o, "msg browse "+queue).Messages {
		bodies = append(bodies, m.Body)
		if time.Since(m.Arrived).Abs() > time.Hour {
			o.Errorf("%s arrived at %v", m.Body, m.Arrived)
		}
	}
	if got := strings.Join(bodies, " "); got != want {
		o.Errorf("%s has %q, want %q", queue, got, want)
	}
}

// session connects a client until the test ends.
func (o operator) session(n testNode, clientID string) *oncemq.Session {
	o.Helper()
	client, err := oncemq.Dial(o.Context(), n.url, &oncemq.Config{ClientID: clientID})
	o.must(err)
	o.Cleanup(func() { disconnect(client) })
	session, err := client.OpenSession(o.Context(), nil)
	o.must(err)
	return session
}

func positionsNameTheirMessages(o operator, n testNode) {
	o.all("queue create at.q", "queue create at.to")
	to, err := o.session(n, "at").Sender(o.Context(), "at.q")
	o.must(err)
	for _, body := range strings.Fields("a b c d") { // without IDs
		o.must(to.Send(o.Context(), oncemq.NewText(body)))
	}
	o.must(to.Send(o.Context(), &oncemq.Message{Value: "urgent", Priority: 9}))
	wantText(o.T, "after a higher priority", o.run(exitOK, "msg get at.q 1 -o json"), `"a"`)
	if m := decoded[struct{ Arrived time.Time }](o, "msg get at.q 1"); time.Since(m.Arrived).Abs() > time.Hour {
		o.Errorf("it arrived at %v", m.Arrived)
	}
	for _, flags := range []string{
		"--position=", "--position 0", "--position x", "--position 2 --limit 1", "--position 2 -s a=1", "--incarnation 1",
	} {
		o.run(exitWrong, "msg rm at.q "+flags)
	}
	wantText(o.T, "a dry run", o.run(exitOK, "msg rm at.q --position 1,2 --dry-run"), "2 messages would be removed")
	o.all("msg rm at.q --position 3 --yes", "msg copy at.q at.to --position 4,1,4", "msg move at.q at.to --position 2")
	o.wantBodies("at.q", "urgent a d")
	o.wantBodies("at.to", "d a b")
	o.all("queue create at.once", "msg copy at.q at.once --position 1 --key k",
		"msg copy at.q at.once --position 1,4 --key k")
	o.wantBodies("at.once", "a d")
	wantText(o.T, "a key alone", o.run(exitWrong, "msg copy at.q at.once --key k"), "--key needs --position")
	wantText(o.T, "a gone message", o.run(exitFailed, "msg rm at.q --position 3,4 --yes"), "at 1 of 2 positions")
	urgent := decoded[adminapi.Previews](o, "msg browse at.q").Messages[0].Position
	o.all("msg rm at.q --yes --position " + urgent)
	o.wantBodies("at.q", "a")
}

func positionsOfAnotherIncarnationAreRefused(o operator, n testNode) {
	o.all("queue create again", "msg send again old")
	var page adminapi.Previews
	o.must(adminapi.Call(o.Context(), n.admin, http.MethodGet, adminapi.Path("queues", "again", "previews"), nil, &page))
	line := "msg rm again --yes --position 1 --incarnation " + page.Incarnation
	o.all(line, "queue rm again", "queue create again", "msg send again new")
	wantText(o.T, line, o.run(exitFailed, line), "recreated")
	o.wantBodies("again", "new")
}

func listsShowSocketsAndSelectors(o operator, n testNode) {
	s := o.session(n, "socket")
	r, err := s.NewReceiver(o.Context(), "socket.q", &oncemq.ReceiverOptions{Selector: "n>1 and m is null"})
	o.must(err)
	o.all("msg send socket.q -p n=2 " + strings.Repeat("x", 50_000))
	_, err = r.Receive(o.Context())
	o.must(err)
	c := decoded[struct{ Connections []adminapi.Connection }](o, "conn ls --where client=socket").Connections[0]
	host, _, err := net.SplitHostPort(c.Address)
	if err != nil || !net.ParseIP(host).IsLoopback() || strings.HasSuffix(n.url, c.Address) ||
		time.Since(c.Since).Abs() > time.Hour || c.BytesOut < 50_000 || c.BytesIn == 0 || c.BytesIn > 10_000 {
		o.Errorf("%+v", c)
	}
	wantText(o.T, "conn info", o.run(exitOK, "conn info "+c.ID), c.Address, "n > 1 AND m IS NULL")
	x := decoded[struct{ Resources []adminapi.Resources }](o, "cluster status").Resources
	if len(x) != 1 || x[0].MemoryUsed < 1<<20 || x[0].MemoryLimit == 0 || x[0].DiskFree > x[0].DiskTotal {
		o.Errorf("%+v", x)
	}
	wantText(o.T, "cluster status", o.run(exitOK, "cluster status"), "MEMORY", "iB/")
}

func missingRecordIsExplained(o operator, n testNode) {
	s := o.session(n, "record")
	to, err := s.Sender(o.Context(), "record.q")
	o.must(err)
	var ids []string
	for range 3 { // a commit confirms the outcomes before it
		tx, err := s.Begin(o.Context())
		o.must(err)
		o.must(tx.Send(o.Context(), to, oncemq.NewText("m")))
		o.must(tx.Commit(o.Context()))
		ids = append(ids, tx.ID().String())
	}
	other := map[bool]string{true: "0", false: "f"}[ids[0][31] == 'f']
	for id, why := range map[string]string{
		ids[0]: "has confirmed", ids[0][:31] + other + "/1": "does not know its session", "ffff" + ids[0][4:]: "timeline",
	} {
		wantText(o.T, id, o.run(exitOK, "tx show "+id), "expired", why, "24 hours")
	}
	unused := "tx show " + ids[0][:32] + "/99"
	wantText(o.T, unused, o.run(exitOK, unused), "no record of it yet", "never have begun", "Client.Outcome")
	if got := decoded[adminapi.Outcome](o, unused); got.State != "open" || got.Why != adminapi.WhyOpen {
		o.Errorf("%+v", got)
	}
	wantText(o.T, "an XID", o.run(exitFailed, "tx show sale-0"), "An XID is listed from its prepare")
}

func definitionsEscapeOverrides(o operator, _ testNode) {
	o.all("queue create safe\u202egnp.exe", "policy set \u2066p max-failures=2")
	text := o.run(exitOK, "def export")
	wantText(o.T, "the export", text, `"safe\u202egnp.exe"`, `"\u2066p"`)
	file := filepath.Join(o.TempDir(), "definitions.yaml")
	o.must(os.WriteFile(file, []byte(text), 0o600))
	wantText(o.T, "the diff", o.run(exitOK, fmt.Sprint("def diff ", file)), "nothing to change")
}

func retryThatMatchesNothingWarns(o operator, n testNode) {
	o.all("queue create typo", "msg send typo a")
	rejectOne(o, n, "typo")
	for filter, want := range map[string]string{
		"--reason=rejcted": `matches --reason "rejcted"; reasons found: rejected`, "--from=tpyo": "sources found: typo",
		"--description=x": "matches --description", "--selector=n=1": "matches --selector",
	} {
		_, warning := execute(o.T, exitOK, "dlq", "retry", "DLQ.typo", filter, "--admin", o.admin)
		wantText(o.T, filter, warning, "warning: no message in DLQ.typo", want)
	}
	for _, line := range []string{"dlq retry DLQ.typo --reason rejected", "dlq retry DLQ.typo"} {
		if got := o.run(exitOK, line); strings.Contains(got, "warning") {
			o.Errorf("%s: %s", line, got)
		}
	}
	o.wantCount("typo", "1")
}

func mistakenMoveNamesTheMistake(o operator, _ testNode) {
	o.all("queue create slip.q", "topic create slip.t", "msg send slip.q a")
	for _, flags := range []string{"", " --position 1", " --dry-run"} {
		for _, verb := range []string{"msg move", "msg copy"} {
			wantText(o.T, verb, o.run(exitFailed, verb+" slip.q slip.t"+flags), "is a topic", "slip.t::NAME")
			wantText(o.T, verb, o.run(exitFailed, verb+" slip.q slip.q"+flags), "both the source and the destination")
		}
	}
	wantText(o.T, "rm", o.run(exitWrong, "msg rm slip.q 1"), "--position 1")
	wantText(o.T, "move", o.run(exitWrong, "msg move slip.q other 1 2"), "--position 1,2")
	o.wantCount("slip.q", "1")
}

func dryRunFailsLikeTheRealCommand(o operator, _ testNode) {
	o.all("queue create dry.q", "msg send dry.q a", "role set dry dry.q=view", "user add dry --no-password --role dry")
	for _, line := range []string{
		"msg move dry.q dry.missing", "bridge reset dry", "bridge release dry", "token rm dry missing", "role rm dry",
	} {
		o.run(exitFailed, line+" --dry-run")
		o.run(exitFailed, line+" --yes")
	}
	o.wantCount("dry.q", "1")
}

func doubleQuotesInAStoredSelectorAreRefused(o operator, _ testNode) {
	o.all("topic create quotes.t", "queue create quotes.q")
	for _, line := range []string{
		"sub create quotes.t eu", "route add quotes --from quotes.t --to quotes.q",
		"bridge add quotes --from quotes.t --to quotes.q",
	} {
		wantText(o.T, line, o.run(exitFailed, line+` --selector region="EU"`), "write text as 'EU'")
	}
}

func runWithTheSameKeyIsADuplicate(o operator, _ testNode) {
	o.all("queue create key.q", "schedule add key --to key.q --cron @yearly",
		"schedule run key --key a", "schedule run key --key a")
	o.wantCount("key.q", "1")
	o.all("schedule run key")
	o.wantCount("key.q", "2")
}

func TestUserRemovalWarnsUnlessAnotherAdministratorHasASecret(t *testing.T) {
	t.Parallel()
	o := operator{t, startNode(t, filepath.Join(t.TempDir(), "n1")).admin}
	removal := func(user string) string { return o.run(exitOK, "user rm --dry-run "+user) }
	o.all("user add admin --no-password --role admin")
	wantText(t, "the only one", removal("admin"), "admin is the last administrator. ")
	o.all("user add second --no-password --role admin")
	wantText(t, "the first", removal("admin"), "no other one (second) has a password or an API token")
	wantText(t, "the second", removal("second"), "no other one (admin) has a password or an API token")
	o.all("token add second t")
	wantText(t, "the one with a token", removal("second"), "may be the last administrator")
	if got := removal("admin"); strings.Contains(got, "warning") {
		t.Errorf("another administrator has a token: %s", got)
	}
}

func TestUserRemovalWarnsOfItsRoutes(t *testing.T) {
	t.Parallel()
	o := operator{t, startNode(t, filepath.Join(t.TempDir(), "n1")).admin}
	o.all("user add shop --no-password --role admin", "topic create a", "queue create b",
		"route add own --from a --to b --owner shop", "route add other --from a --to b")
	wantText(t, "the warning", o.run(exitOK, "user rm --dry-run shop"), "owns routes", ": own. ")
}

func TestNewUserInheritsOnlyOnRequest(t *testing.T) {
	t.Parallel()
	o := operator{t, startNode(t, filepath.Join(t.TempDir(), "n1")).admin}
	o.all("user add shop --no-password --role admin", "topic create t", "queue create q", "sub create t till --user shop",
		"route add tap --from t --to q --copy --owner shop", "msg send t a", "user rm shop", "user add other --no-password")
	const add = "user add shop --no-password"
	wantText(t, "the old name", o.run(exitFailed, add), "subscriptions: 1, routes: 1", "sub transfer", "--inherit")
	wantText(t, "a file", o.apply(exitFailed, "users: {shop: {}}", ""), "would inherit")
	o.all(add+" --inherit", "user rm shop")
	wantText(t, "the hand-over", o.run(exitOK, "sub transfer t till other"), "1 message belongs to user other")
	wantText(t, "the route alone", o.run(exitFailed, add), "subscriptions: 0, routes: 1")
	o.all("route rm tap", add)
}

package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/admin/adminapi"
)

// apply applies a definitions file with that text, and returns the output.
func (o operator) apply(code int, text, flags string) string {
	o.Helper()
	file := filepath.Join(o.TempDir(), "definitions.yaml")
	o.must(os.WriteFile(file, []byte(text), 0o600))
	return o.run(code, "def apply "+file+" "+flags)
}

// wantSubscriptions takes each subscription's name, followed by its selector.
func (o operator) wantSubscriptions(want ...string) {
	o.Helper()
	var got []string
	for _, s := range decoded[struct{ Subscriptions []adminapi.Subscription }](o, "sub ls").Subscriptions {
		got = append(got, strings.TrimSpace(s.Name+" "+s.SelectorText))
	}
	slices.Sort(got)
	if !slices.Equal(got, want) {
		o.Errorf("the subscriptions are %q, want %q", got, want)
	}
}

func TestExportedSubscriptionsComeBackInAnotherCluster(t *testing.T) {
	t.Parallel()
	from := operator{t, startNode(t, filepath.Join(t.TempDir(), "from")).admin}
	from.apply(exitOK, "topics: [paid]\nusers: {shop: {roles: [client]}, gone: {}}", "")
	from.all("sub create paid mailer --user shop --selector total>5", "sub create paid till --user shop --client-id t1",
		"sub create paid till --user shop --client-id t2 --shared", "sub create paid orphan --user gone",
		"user rm gone --yes")
	exported := from.run(exitOK, "def export")

	to := operator{t, startNode(t, filepath.Join(t.TempDir(), "to")).admin}
	wantText(t, "apply", to.apply(exitOK, exported, ""), "add subscription paid::mailer")
	to.wantSubscriptions("mailer total>5", "till", "till")
	if again := to.run(exitOK, "def export"); again != exported {
		t.Errorf("exported\n%s\nand then\n%s", exported, again)
	}
	wantText(t, "another spelling", to.apply(exitOK, strings.Replace(exported, "total>5", "total > 5", 1), ""),
		"nothing to change")
	wantText(t, "prune", from.apply(exitOK, exported, "--prune --force"), "keeping subscription paid::orphan")
}

func TestOnlyForceRemovesOrReplacesASubscription(t *testing.T) {
	t.Parallel()
	n := startNode(t, filepath.Join(t.TempDir(), "n1"))
	o := operator{t, n.admin}
	const topic, mailer = "topics: [paid]\n", "subscriptions: [{topic: paid, name: mailer, user: ANONYMOUS"
	o.apply(exitOK, topic+mailer+"}]", "")
	wantText(t, "no key", o.apply(exitOK, topic, "--prune --force"), "nothing to change")
	wantText(t, "no prune", o.apply(exitOK, topic+"subscriptions: []", "--force"), "nothing to change")
	wantText(t, "removal", o.apply(exitFailed, topic+"subscriptions: []", "--prune"), "isn't in the file", "--force")
	filtered := topic + mailer + ", selector: total > 5}]"
	wantText(t, "replacement", o.apply(exitFailed, filtered, ""), "differs from the file", "--force")
	o.wantSubscriptions("mailer")

	reader, err := o.session(n, "").NewReceiver(t.Context(), "paid::mailer", nil)
	o.must(err)
	wantText(t, "in use", o.apply(exitFailed, filtered, "--force"), "nothing was changed", "stop them first")
	o.must(reader.Close(t.Context()))
	o.apply(exitOK, filtered, "--force")
	o.wantSubscriptions("mailer total > 5")
	wantText(t, "unlisted topic", o.apply(exitOK, mailer+", selector: total > 5}]", "--prune --force"),
		"keeping topic paid")
	o.apply(exitOK, topic+"subscriptions:", "--prune --force")
	o.wantSubscriptions()
}

func TestPruneKeepsTheSubscriptionsThatNoFileCanCreate(t *testing.T) {
	t.Parallel()
	n := startNode(t, filepath.Join(t.TempDir(), "n1"))
	o := operator{t, n.admin}
	const file = "queues: [copies]\ntopics: [paid]\nbridges: {copy: {from: paid, to: copies}}\n"
	o.apply(exitOK, file, "")
	for address, s := range map[string]*oncemq.Subscription{
		"topic://paid":   {Name: "others", Durable: true, NoLocal: true},
		"topic://paid.*": {Name: "wildcard", Durable: true},
	} {
		r, err := o.session(n, s.Name).NewReceiver(t.Context(), address, &oncemq.ReceiverOptions{Subscription: s})
		o.must(err)
		o.must(r.Close(t.Context()))
	}
	if exported := o.run(exitOK, "def export"); strings.Contains(exported, "subscriptions") {
		t.Errorf("exported\n%s", exported)
	}
	wantText(t, "prune", o.apply(exitOK, file+"subscriptions: []", "--prune --force"), "a bridge reads it")
	o.wantSubscriptions("copy", "others", "wildcard")
}

func TestFileAddsASelectorToAnEarlyReadersSubscription(t *testing.T) {
	t.Parallel()
	n := startNode(t, filepath.Join(t.TempDir(), "n1"))
	o := operator{t, n.admin}
	o.all("topic create paid")
	_, err := o.session(n, "").NewReceiver(t.Context(), "paid::mailer", nil)
	o.must(err)
	o.apply(exitOK, "subscriptions: [{topic: paid, name: mailer, user: ANONYMOUS, selector: total > 5}]", "")
	o.wantSubscriptions("mailer total > 5")
}

func TestFaultySubscriptionChangesNothing(t *testing.T) {
	t.Parallel()
	o := operator{t, startNode(t, filepath.Join(t.TempDir(), "n1")).admin}
	const file = "topics: [paid]\nusers: {shop: {}}\nsubscriptions:\n- {topic: paid, name: a, user: shop}\n- "
	for entry, want := range map[string]struct {
		code int
		text string
	}{
		"{topic: paid, name: b}":                            {exitWrong, "the user whose consumers read it"},
		"{topic: paid, name: a, user: shop}":                {exitWrong, "another one with that name"},
		"{topic: paid, name: b, user: shop, selector: a b}": {exitWrong, "paid::b"},
		"{topic: paid, name: b, user: shop, selectr: x}":    {exitWrong, `did you mean "selector"`},
		"{topic: payd, name: b, user: shop}":                {exitFailed, `there is no topic "payd"`},
		"{topic: paid, name: b, user: shp}":                 {exitFailed, `there is no user "shp"`},
	} {
		wantText(t, entry, o.apply(want.code, file+entry, ""), "line 5", want.text)
	}
	o.wantSubscriptions()
	wantText(t, "no permission", o.apply(exitOK, file, ""), "its user shop may not consume from paid")
}

func TestFileWithAnotherUserHandsTheSubscriptionOver(t *testing.T) {
	t.Parallel()
	o := operator{t, startNode(t, filepath.Join(t.TempDir(), "n1")).admin}
	file := func(users ...string) string {
		text := "topics: [paid]\nusers: {shop: {}, shipping: {}}\nsubscriptions:\n"
		for _, user := range users {
			text += "- {topic: paid, name: mailer, user: " + user + "}\n"
		}
		return text
	}
	wantOwners := func(want string) {
		t.Helper()
		got := ""
		for _, s := range decoded[struct{ Subscriptions []adminapi.Subscription }](o, "sub ls").Subscriptions {
			got += fmt.Sprint(s.User, " ", s.Depth, ";")
		}
		if got != want {
			t.Errorf("the subscriptions are %q, want %q", got, want)
		}
	}
	o.apply(exitOK, file("shop"), "")
	o.all("msg send paid a")
	wantText(t, "no force", o.apply(exitFailed, file("shipping"), ""),
		"from user shop to shipping", "--force", "both users")
	wantOwners("shop 1;")
	o.apply(exitOK, file("shipping"), "--prune --force")
	wantOwners("shipping 1;")
	o.apply(exitOK, file("shipping", "shop"), "")
	wantOwners("shipping 1;shop 0;")
}

func TestFileDeclaresAClientsSubscription(t *testing.T) {
	t.Parallel()
	n := startNode(t, filepath.Join(t.TempDir(), "n1"))
	o := operator{t, n.admin}
	mailer := &oncemq.Subscription{Name: "mailer", Durable: true, Shared: true, Global: true}
	session := o.session(n, "")
	open := func(selector string) (*oncemq.Receiver, error) {
		return session.NewReceiver(t.Context(), "topic://paid",
			&oncemq.ReceiverOptions{Subscription: mailer, Selector: selector})
	}
	reader, err := open("total > 5")
	o.must(err)
	const file = "subscriptions: [{topic: paid, name: mailer, user: ANONYMOUS, selector: total > 5}]"
	wantText(t, "the first run", o.apply(exitOK, file, ""), "not declared")
	wantText(t, "the second run", o.apply(exitOK, file, ""), "nothing to change")
	o.must(reader.Close(t.Context()))

	_, err = open("total > 9")
	wantText(t, "another selector", fmt.Sprint(err), "total > 5", "total > 9")
	wantText(t, "unsubscribing by name", fmt.Sprint(session.Unsubscribe(t.Context(), mailer)), "an operator has declared")
	reader, err = open("total > 5")
	o.must(err)
	wantText(t, "unsubscribing a receiver", fmt.Sprint(reader.Unsubscribe(t.Context())), "an operator has declared")
	o.wantSubscriptions("mailer total > 5")
}

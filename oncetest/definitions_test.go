package oncetest_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/oncetest"
)

func TestBadDefinitionsFailTheStartWithTheirLine(t *testing.T) {
	for text, want := range map[string]string{
		"queues: [orders]\npolicies:\n  orders: {max-failures: often}\n":                              "line 3: ",
		"queues: [orders]\n\nroutes:\n  audit: {from: orders, to: typo}":                              "line 4: ",
		"topics: [t]\nsubscriptions:\n- {topic: t, name: s, user: a}\n- {topic: t, name: s, user: b}": "line 4: ",
	} {
		file := filepath.Join(t.TempDir(), "definitions.yaml")
		testkit.Must(t, os.WriteFile(file, []byte(text), 0o600))
		_, err := oncetest.Options{Definitions: file}.Start(1)
		if !strings.Contains(fmt.Sprint(err), file+": "+want) {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
}

func TestApplicationReadsTheSubscriptionOfItsRealFile(t *testing.T) {
	file := filepath.Join(t.TempDir(), "definitions.yaml")
	testkit.Must(t, os.WriteFile(file, []byte("topics: [paid]\nusers: {mail: {roles: [client]}}\n"+
		"subscriptions: [{topic: paid, name: mailer, user: mail, selector: total > 5}]"), 0o600))
	cluster := oncetest.Options{Definitions: file}.New(t, 1)
	ctx := t.Context()
	client, err := oncemq.Dial(ctx, cluster.URLs(), nil)
	testkit.Must(t, err)
	defer func() { testkit.Must(t, client.Close(ctx)) }()
	for _, total := range []int64{1, 9} {
		m := &oncemq.Message{Value: total, Properties: map[string]any{"total": total}}
		testkit.Must(t, client.Send(ctx, "topic://paid", m))
	}
	session, err := client.OpenSession(ctx, nil)
	testkit.Must(t, err)
	reader, err := session.NewReceiver(ctx, "paid::mailer", nil)
	testkit.Must(t, err)
	d, err := reader.Receive(ctx)
	testkit.Must(t, err)
	if d.Message.Value != int64(9) {
		t.Errorf("got %v, want 9", d.Message.Value)
	}
}

package admin

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

func fetch(t *testing.T, c *cluster.Cluster, path string) (*http.Response, []byte) {
	t.Helper()
	r, err := http.NewRequestWithContext(limited(t), http.MethodGet, "http://"+c.Nodes[0].Admin+path, nil)
	c.Check(err)
	resp, err := http.DefaultClient.Do(r)
	c.Check(err)
	body, err := io.ReadAll(resp.Body)
	c.Check(err)
	c.Check(resp.Body.Close())
	return resp, body
}

// fillLists gives every list of the admin API an item, and the queue q a held, a delayed and a moved message.
// It returns the ID of a prepared transaction.
func fillLists(t *testing.T, c *cluster.Cluster) (transaction string) {
	ctx := limited(t)
	for _, line := range []string{
		"user add q --role client --password-file -", "limit set q queues=9 stored-bytes=5GiB send-rate=1000",
		"token add q t --expires 1h", "role set q q=send", "policy set q max-messages=100 history=1h", "topic create t",
		"queue create q", "queue create again", "msg send q old", "msg recv q", "msg replay --same-work q --to again",
		"queue create from", "msg send q held --duplicate-id d --id m",
		"msg send q later --delay 1h", "msg send from moved", "msg move from q",
		"queue create out", "queue create in", "bridge add q --from out --to " + c.URLs() + "/in",
		"route add q --from from --to t --copy", "schedule add q --to again --cron @yearly -p a=1",
		"policy set full max-messages=1", "queue create full", "msg send full m",
		"policy set other dead-letter-address=full",
		"queue create failing", "msg send failing m",
	} {
		run(t, c, line)
	}
	c.Await("the bridge to claim its target", func() bool {
		_, body := fetch(t, c, "/api/v1/bridge-ends")
		return bytes.Contains(body, []byte(`"target"`))
	})
	_, s := openSession(t, c, 0, "q", "client")
	_, err := s.NewReceiver(ctx, "t", nil)
	c.Check(err)
	r, err := s.NewReceiver(ctx, "q", &oncemq.ReceiverOptions{Prefetch: 1})
	c.Check(err)
	_, err = r.Receive(ctx)
	c.Check(err)
	failing, err := s.NewReceiver(ctx, "failing", nil)
	c.Check(err)
	d, err := failing.Receive(ctx)
	c.Check(err)
	c.Check(d.Fail(ctx, oncemq.RetryAfter(time.Hour)))
	replies, err := s.NewReceiver(ctx, "", &oncemq.ReceiverOptions{Temporary: true})
	c.Check(err)
	forToken := &oncemq.Message{ReplyTo: replies.Address(), Properties: map[string]any{"token": true}}
	c.Check(newSender(t, s, "$oncemq.outcome").Send(ctx, forToken))
	_, err = replies.Receive(ctx)
	c.Check(err)
	q := newSender(t, s, "q")
	for _, prepare := range []bool{true, false} {
		tx, err := s.Begin(ctx)
		c.Check(err)
		c.Check(tx.Send(ctx, q, oncemq.NewText("undecided")))
		if prepare {
			c.Check(tx.Prepare(ctx, "x"))
			transaction = tx.ID().String()
		}
	}
	c.Check(q.Send(ctx, oncemq.NewText("last")))
	return transaction
}

// checkSchemaRules checks what generators need, and validators do not insist on.
func checkSchemaRules(t *testing.T, path string, node any) {
	switch node := node.(type) {
	case []any:
		for i, item := range node {
			checkSchemaRules(t, fmt.Sprint(path, "/", i), item)
		}
	case map[string]any:
		switch {
		case node["type"] == "integer" && node["format"] == nil:
			t.Errorf("%s: an integer without a format", path)
		case node["nullable"] != nil && node["type"] == nil:
			t.Errorf("%s: nullable without a type", path)
		case node["responses"] != nil && (node["operationId"] == nil || node["operationId"] == ""):
			t.Errorf("%s: no operationId", path)
		}
		for key, value := range node {
			checkSchemaRules(t, path+"/"+key, value)
		}
	}
}

// The program in testdata/apiclient has its own module, so that the generator's dependencies stay out of this one.
func TestGeneratedClientWorksWithANode(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	c := cluster.Start(t, 1)
	dir := copyWithDocument(t, c, "testdata/apiclient")
	runIn(t, dir, "go", "tool", "oapi-codegen", "-config", "codegen.yaml", "openapi.json")
	runIn(t, dir, "go", "run", "-trimpath", ".", "http://"+c.Nodes[0].Admin)
}

// copyWithDocument returns a copy of a module, with the node's openapi.json in it.
func copyWithDocument(t *testing.T, c *cluster.Cluster, module string) (dir string) {
	dir = t.TempDir()
	c.Check(os.CopyFS(dir, os.DirFS(module)))
	_, document := fetch(t, c, "/api/v1/openapi.json")
	c.Check(os.WriteFile(filepath.Join(dir, "openapi.json"), document, 0o600))
	return dir
}

func runIn(t *testing.T, dir, program string, args ...string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), "GOWORK=off")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s %s: %v\n%s", program, strings.Join(args, " "), err, out)
	}
}

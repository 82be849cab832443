package javascript

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os/exec"
	"reflect"
	"strings"
	"sync"
	"testing"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/oncesql"
	"github.com/oncemq/oncemq/test/harness/cluster"
	"github.com/oncemq/oncemq/test/harness/jms"
	"github.com/oncemq/oncemq/test/harness/stomp"
)

func wantEqual(t *testing.T, what string, got, want any) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Errorf("%s:\n got %#v\nwant %#v", what, got, want)
	}
}

func TestValuesCrossToGoPythonAndJMS(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	c := cluster.Start(t, 1)
	client := c.Dial(c.URLs(), nil)
	var others sync.WaitGroup
	defer others.Wait()
	stomp.BuildPackage(t)
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	values := map[string]any{
		"text": "ü", "n": int64(7), "large": int64(1 << 60), "x": 1.5, "yes": true, "int": int32(7), "real": 2.0,
		"uuid": oncemq.UUID{15: 1}, "time": time.UnixMilli(1500),
	}
	echo := func(_ context.Context, _ *oncemq.Tx, d *oncemq.Delivery) (*oncemq.Message, error) {
		wantEqual(t, "properties", d.Message.Properties, values)
		return &oncemq.Message{Value: d.Message.Value, Data: d.Message.Data, Properties: values}, nil
	}
	others.Go(func() { _ = oncemq.Reply(ctx, client, "go", 1, echo) }) // values.js fails without its replies
	for _, cmd := range []*exec.Cmd{
		stomp.Command("java", "-cp", jms.Classpath(t), "Values.java", c.URLs()),
		cluster.Python(t, "-B", "values.py", c.URLs()),
		stomp.Node(t, "values.js", c.URLs()),
	} {
		others.Go(func() {
			if out, err := cmd.CombinedOutput(); err != nil {
				t.Errorf("%v\n%s", err, out)
			}
		})
	}
	// JavaScript has none of these types, but a changed copy keeps them.
	body := map[string]any{"small": []any{int8(-1), uint16(2), float32(3)}, "nested": values}
	reply, err := must(client.NewRequester(ctx, "node")).Request(ctx, &oncemq.Message{Value: body, Properties: values})
	c.Check(err)
	body["added"] = int64(1)
	wantEqual(t, "the reply", []any{reply.Value, reply.Properties}, []any{body, values})
}

func TestMessageKeepsWhatJavaScriptHasNoFieldFor(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 1)
	s := must(c.Dial(c.URLs(), nil).OpenSession(t.Context(), nil))
	sent := &oncemq.Message{
		Data: []byte("packed"), ContentEncoding: "gzip", GroupID: "g", GroupSequence: 7,
		ReplyTo: "replies", ReplyToGroupID: "r", ExpiresAt: time.UnixMilli(1 << 42),
		Annotations: map[string]any{"x-opt-own": int16(1), "x-opt-jms-msg-type": int8(1), "x-opt-jms-reply-to": int8(1)},
	}
	withJourney := *sent
	withJourney.DeliveryTime = time.UnixMilli(1)
	c.Check(must(s.Sender(t.Context(), "in")).Send(t.Context(), &withJourney))
	run(t, stomp.Node(t, "forward.js", c.URLs()))
	hidden := func(m *oncemq.Message) []any {
		delete(m.Annotations, "x-opt-oncemq-inbox-notes")
		return []any{m.ContentEncoding, m.GroupSequence, m.ReplyToGroupID, m.ExpiresAt, m.DeliveryTime, m.Annotations}
	}
	sent.ExpiresAt = time.Time{} // a copy without a ttl never expires
	changed := &oncemq.Message{Annotations: map[string]any{"x-opt-own": int16(1)}}
	wantEqual(t, "the same message", hidden(receiveAll(t, s, "same", false)[0].Message), hidden(sent))
	wantEqual(t, "the changed copy", hidden(receiveAll(t, s, "changed", false)[0].Message), hidden(changed))
}

// receiveAll returns the messages of a source, and settles none.
func receiveAll(t *testing.T, s *oncemq.Session, source string, browse bool) (all []*oncemq.Delivery) {
	receiver := must(s.NewReceiver(t.Context(), source, &oncemq.ReceiverOptions{Prefetch: 1000, Browse: browse}))
	for {
		d, err := receiver.ReceiveNoWait(t.Context())
		if errors.Is(err, oncemq.ErrNoMessage) {
			return all
		}
		all = append(all, must(d, err))
	}
}

// compareInboxes gives the same deliveries to an inbox in each language, and compares their rows. It also compares the
// IDs with which JavaScript and Python send them on.
func compareInboxes(t *testing.T, c *cluster.Cluster, url string) {
	ctx, cli := t.Context(), func(line string) { cluster.CLI(t, c.Nodes[0].Admin, "", strings.Fields(line)...) }
	session := must(c.Dial(c.URLs(), nil).OpenSession(ctx, nil))
	cli("topic create events")
	cli("sub create events audit")
	cli("queue create plain")
	cli("queue create routed")
	cli("route add detour --from routed --to plain")
	sent := 0
	for _, address := range []string{"plain", "routed", "events", "moved"} {
		for _, m := range []oncemq.Message{
			{DuplicateID: "ü"},
			{DuplicateID: strings.Repeat("x", 300)},
			{ID: "sha256:1", Priority: 9},
			{ID: uint64(1 << 63)},
			{ID: oncemq.UUID{1}},
			{ID: []byte{0, 1}},
		} {
			m.To, m.Value = address, "x"
			c.Check(must(session.Sender(ctx, address)).Send(ctx, &m))
			sent++
		}
	}
	cli("queue create parked")
	cli("msg move moved parked --yes")
	sources := []string{"plain", "events::audit", "parked"}
	args := append([]string{c.URLs(), url}, sources...)
	for _, source := range sources { // only a redelivery gets rows of lineage
		earlier := must(c.Dial(c.URLs(), nil).OpenSession(ctx, nil))
		receiveAll(t, earlier, source, false)
		c.Check(earlier.Close(ctx))
	}
	run(t, stomp.Node(t, "identity.js", args...))
	run(t, cluster.Python(t, append([]string{"-B", "identity.py"}, args...)...))

	db := must(sql.Open("pgx", url))
	defer func() { c.Check(db.Close()) }()
	inbox := &oncesql.Inbox{DB: db, Consumer: "shop", Table: "go"}
	c.Check(inbox.CreateTable(ctx))
	for _, source := range sources {
		for _, d := range receiveAll(t, session, source, false) {
			c.Check(inbox.Handle(ctx, d, func(context.Context, *sql.Tx) error { return nil }))
		}
	}
	rows := func(table string) (text string) {
		c.Check(db.QueryRow("SELECT string_agg(consumer || ' ' || id, ', ' ORDER BY id) FROM " + table).Scan(&text))
		return text
	}
	const withoutSends = ` WHERE id !~ '^work\.\w+\.\w{16}$'` // Go's function sends nothing
	wantEqual(t, "Go's rows, beside Python's", rows("go"), rows("python"+withoutSends))
	wantEqual(t, "the number of finished works", strings.Count(rows("node"), ".done"), sent)
	wantEqual(t, "the rows, beside Python's", rows("node"), rows("python"))
	ids := func(queue string) (all []string) {
		for _, d := range receiveAll(t, session, queue, true) {
			a := d.Message.Annotations
			notes, _ := a["x-opt-oncemq-inbox-notes"].(string)
			notes, _, _ = strings.Cut(notes, "work:")
			all = append(all, fmt.Sprint(d.Message.DuplicateID, a["x-opt-oncemq-inbox-id"], notes))
		}
		return all
	}
	wantEqual(t, "the IDs of new work", ids("work-of-node"), ids("work-of-python"))
	wantEqual(t, "the IDs of parts", ids("parts-of-node"), ids("parts-of-python"))
}

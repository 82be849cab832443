package node

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/cli/export"
	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// Exported messages that are imported into another queue are unchanged, byte for byte, across several
// transactions. The export includes held and delayed messages, and leaves the source queue as it was. An
// interrupted import can be resumed.
func TestExportAndImport(t *testing.T) {
	testkit.Slow(t)
	ctx, dir := t.Context(), t.TempDir()
	nodes, urls := serveAll(t, filepath.Join(dir, "n"), 1)
	nodes[0].want(t, 201, "PUT", "/api/v1/users/alice", fmt.Sprintf(`{"password":%q}`, alicePassword))
	nodes[0].want(t, http.StatusOK, http.MethodPut, "/api/v1/users/alice/access", `{"roles":["client"]}`)
	api := nodes[0].api()
	c, s := alice(t, urls)
	const count = 2500 // every 500th is skipped, and one delayed message is added
	sender, err := s.NewSender(ctx, "from", nil)
	if err != nil {
		t.Fatal(err)
	}
	var receipts []*oncemq.Receipt
	for i := range count {
		if i%500 == 0 {
			continue
		}
		b := message.AppendValue(nil, &message.Described{Descriptor: uint64(0x70), Value: message.List{true, uint8(i % 10)}})
		b = message.AppendValue(b, &message.Described{Descriptor: uint64(0x74), Value: message.Map{
			{Key: "n", Value: int8(i)}, {Key: "big", Value: uint64(1<<63) + uint64(i)},
		}})
		for range i%3 + 1 {
			b = message.AppendValue(b, &message.Described{Descriptor: uint64(0x75), Value: bytes.Repeat([]byte{byte(i)}, i)})
		}
		m, err := oncemq.ParseMessage(b)
		if err != nil {
			t.Fatal(err)
		}
		r, err := sender.SendAsync(ctx, m)
		if err != nil {
			t.Fatal(err)
		}
		receipts = append(receipts, r)
	}
	late := oncemq.NewText("late")
	late.DeliveryTime = time.Now().Add(time.Hour)
	if r, err := sender.SendAsync(ctx, late); err != nil {
		t.Fatal(err)
	} else {
		receipts = append(receipts, r)
	}
	for _, r := range receipts {
		if err := r.Wait(ctx); err != nil {
			t.Fatal(err)
		}
	}
	in, err := s.NewReceiver(ctx, "from", nil)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := in.Receive(ctx); err != nil {
		t.Fatal(err)
	}
	var lines bytes.Buffer
	r, err := export.Export(ctx, api, adminapi.Browse{Queue: "from"}, &lines)
	if err != nil || r.Messages != count-4 {
		t.Fatalf("%+v, %v", r, err)
	}
	if !strings.Contains(strings.SplitN(lines.String(), "\n", 2)[0], `"held":true`) {
		t.Errorf("the first line: %.200s", lines.String())
	}
	depth := func(queue string) uint64 {
		var q adminapi.Queue
		if err := api.Call(ctx, http.MethodGet, "/api/v1/queues/"+queue, nil, &q); err != nil {
			t.Fatal(err)
		}
		return q.Depth
	}
	if n := depth("from"); n != count-4 {
		t.Errorf("%d messages are left", n)
	}
	var seen []uint64
	half := bytes.Join(bytes.SplitAfter(lines.Bytes(), []byte("\n"))[:1700], nil)
	done, err := export.Import(ctx, c, "to", bytes.NewReader(append(half, `{"broken`...)), export.ImportOptions{},
		func(r export.Result) { seen = append(seen, r.Position) })
	if err == nil || !slices.Equal(seen, []uint64{1000}) || done.Position != 1000 || depth("to") != 1000 {
		t.Fatalf("committed %v, %+v, %v, %d", seen, done, err, depth("to"))
	}
	rest := export.ImportOptions{After: done.Position}
	done, err = export.Import(ctx, c, "to", bytes.NewReader(lines.Bytes()), rest, nil)
	if err != nil || done.Position != count-4 || done.Messages != count-4-1000 {
		t.Fatalf("%+v, %v", done, err)
	}
	var again bytes.Buffer
	if _, err := export.Export(ctx, api, adminapi.Browse{Queue: "to"}, &again); err != nil {
		t.Fatal(err)
	}
	a, b := withoutLocations(t, lines.Bytes()), withoutLocations(t, again.Bytes())
	if len(a) != count-4 || !slices.Equal(a, b) {
		t.Errorf("%d messages were exported, %d are there, or they differ", len(a), len(b))
	}
	var tail bytes.Buffer
	if r, err := export.Export(ctx, api, adminapi.Browse{Queue: "to", After: r.Position},
		&tail); err != nil || r.Messages > count-4 {
		t.Errorf("%+v, %v", r, err)
	}
	if _, err := export.Export(ctx, api, adminapi.Browse{Queue: "none"}, &tail); !strings.Contains(fmt.Sprint(err),
		"no queue") {
		t.Errorf("a queue that isn't there: %v", err)
	}
}

// withoutLocations returns the lines without the keys that depend on the queue in which a message was stored.
func withoutLocations(t *testing.T, lines []byte) (all []string) {
	t.Helper()
	for d := json.NewDecoder(bytes.NewReader(lines)); d.More(); {
		var m map[string]any
		if err := d.Decode(&m); err != nil {
			t.Fatal(err)
		}
		for _, key := range []string{"queue", "position", "held", "delivery-count"} {
			delete(m, key)
		}
		text, err := json.Marshal(m)
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, string(text))
	}
	return all
}

package database

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"math"
	"math/big"
	"os/exec"
	"reflect"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/onceotel"
	"github.com/oncemq/oncemq/oncesql"
	"github.com/oncemq/oncemq/test/harness/cluster"
	"github.com/oncemq/oncemq/test/harness/stomp"
)

// The services of these tests are crossing.js, crossing.py, crossing/Crossing.java among the starter's tests, and
// serve below. Each spells the same order in its own types, and works until its input ends.

var languages = []string{"go", "node", "python", "spring"}

type crossingOrder struct {
	ID    int64       `json:"id"`
	Least int64       `json:"least"`
	Huge  *big.Int    `json:"huge"`
	Total string      `json:"total"`
	Rate  json.Number `json:"rate"`
	Notes []string    `json:"notes"`
}

var theOrder = crossingOrder{
	ID: 1<<53 + 1, Least: math.MinInt64, Huge: new(big.Int).Lsh(big.NewInt(1), 70),
	Total: "12345678901234567.80", Rate: "19.99", Notes: []string{"Grüße 梨 груши إجاص 🍐", "\"<&>\\\n\u2028"},
}

// exportedSpan is a line of a service's output.
type exportedSpan struct {
	Service, Name, Trace, ID, Parent string
	Links                            []string
}

type crossing struct {
	*broker
	t     *testing.T
	stops []func() []exportedSpan
}

func startCrossing(t *testing.T, boot string) *crossing {
	built := starterTests + "/" + boot
	cluster.NeedSetup(t, built+"/ready")
	cluster.NeedSetup(t, pythonLibraries)
	stomp.BuildPackage(t)
	c := &crossing{broker: newBroker(t), t: t}
	c.setPolicy("json.*", map[string]any{"retry-for": 3_600_000})
	c.serve()
	c.start(stomp.Node(t, "crossing.js", c.URLs(), newDatabase(t, "pgx").DSN))
	c.start(cluster.Python(t, "crossing.py", c.URLs(), newDatabase(t, "pgx").forPython()))
	c.start(exec.Command("java", slices.Concat(quickJVM, []string{
		"-cp", built + "/test-classes:" + built + "/dependency/*", "crossing.Crossing", "--oncemq.url=" + c.URLs(),
		"--spring.datasource.url=" + newDatabase(t, "pgx").forJava(), "--spring.main.web-application-type=none",
		"--oncemq.accept=inbox", // two listeners only write and read JSON, in a bean that could write rows
	})...))
	t.Cleanup(func() { c.stop() })
	return c
}

func (c *crossing) start(cmd *exec.Cmd) {
	var output bytes.Buffer
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	cmd.Stdout, cmd.Stderr = &output, c.t.Output()
	input := must(cmd.StdinPipe())
	check(cmd.Start())
	c.stops = append(c.stops, sync.OnceValue(func() (spans []exportedSpan) {
		check(input.Close())
		exit := cmd.Wait()
		for line := range strings.Lines(output.String()) {
			var span exportedSpan
			if json.Unmarshal([]byte(line), &span) == nil {
				spans = append(spans, span)
			} else if !strings.HasPrefix(line, "\tat ") {
				c.t.Logf("%.200s", line)
			}
		}
		want(c.t, "exit of "+cmd.Path, exit, nil) // after its output, which has the cause
		return spans
	}))
}

func (c *crossing) stop() (spans []exportedSpan) {
	for _, stop := range c.stops {
		spans = append(spans, stop()...)
	}
	return spans
}

// serve runs the Go service.
func (c *crossing) serve() {
	exporter := tracetest.NewInMemoryExporter()
	tracer := onceotel.Tracer{Provider: sdk.NewTracerProvider(sdk.WithSyncer(exporter))}
	client := must(oncemq.Dial(c.ctx, c.URLs(), &oncemq.Config{Failover: patient, Tracing: tracer}))
	outbox := &oncesql.Outbox{DB: newDatabase(c.t, "pgx").DB, Tracing: tracer}
	check(outbox.CreateTable(c.ctx))
	ctx, cancel := context.WithCancel(c.ctx)
	var running sync.WaitGroup
	running.Go(func() { _ = outbox.Relay(ctx, client) })
	for address, handle := range goHandlers(outbox) {
		subscribed := make(chan struct{})
		options := &oncemq.ConsumeOptions{OnSubscribed: func() { close(subscribed) }}
		running.Go(func() { _ = oncemq.ConsumeWith(ctx, client, address, options, handle) })
		<-subscribed
	}
	c.stops = append(c.stops, sync.OnceValue(func() (spans []exportedSpan) {
		cancel()
		running.Wait()
		check(client.Close(c.ctx))
		for _, each := range exporter.GetSpans() {
			span := exportedSpan{
				Service: "go", Name: each.Name, Trace: each.SpanContext.TraceID().String(),
				ID: each.SpanContext.SpanID().String(), Parent: each.Parent.SpanID().String(),
			}
			for _, link := range each.Links {
				span.Links = append(span.Links, link.SpanContext.SpanID().String())
			}
			spans = append(spans, span)
		}
		return spans
	}))
}

func goHandlers(outbox *oncesql.Outbox) map[string]oncemq.Handler {
	add := func(ctx context.Context, to, from string) error {
		m := must(oncemq.NewJSON(theOrder))
		m.To, m.Subject = to, from
		tx := must(outbox.DB.BeginTx(ctx, nil))
		check(outbox.Add(ctx, tx, m))
		return tx.Commit()
	}
	return map[string]oncemq.Handler{
		"write.go": func(ctx context.Context, tx *oncemq.Tx, d *oncemq.Delivery) error {
			to := d.Message.Value.(string)
			m := must(oncemq.NewJSON(theOrder))
			m.Subject = "go"
			check(tx.SendTo(ctx, to, m))
			return add(ctx, to, "go's outbox")
		},
		"json.go": func(ctx context.Context, tx *oncemq.Tx, d *oncemq.Delivery) error {
			var order crossingOrder
			if err := d.Message.ReadJSON(&order); err != nil {
				return err
			}
			verdict := fmt.Sprint(d.Message.Subject, " to go: ", reflect.DeepEqual(order, theOrder))
			return tx.SendTo(ctx, "verdicts", oncemq.NewText(verdict))
		},
		"topic://paid::shipping": func(ctx context.Context, tx *oncemq.Tx, d *oncemq.Delivery) error {
			return tx.SendTo(ctx, "mail", d.Message)
		},
		"mailed": func(ctx context.Context, _ *oncemq.Tx, _ *oncemq.Delivery) error { return add(ctx, "done", "") },
	}
}

func (c *crossing) take(from *oncemq.Receiver) *oncemq.Message {
	d := must(from.Receive(c.ctx))
	check(d.Accept(c.ctx))
	return d.Message
}

func TestOrderCrossesFourLanguages(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	for _, boot := range []string{"boot3", "boot4"} {
		t.Run(boot, func(t *testing.T) {
			c := startCrossing(t, boot)
			t.Run("JSON has its content type", c.checkContentTypes)
			t.Run("each reads the JSON of each", c.checkPairs)
			t.Run("each rejects a bad body with the reason", c.checkRejections)
			t.Run("one trace follows it", c.checkTrace)
		})
	}
}

func (c *crossing) checkContentTypes(t *testing.T) {
	written := c.receiver("written")
	for _, writer := range languages {
		c.send("write."+writer, oncemq.NewText("written"))
		for range 2 {
			m := c.take(written)
			want(t, m.Subject, fmt.Sprintf("%T %s", m.Value, m.ContentType), "string application/json")
		}
	}
}

func (c *crossing) checkPairs(t *testing.T) {
	marked := "\uFEFF" + string(must(json.Marshal(theOrder)))
	others := []*oncemq.Message{
		{Subject: "text with a BOM", Value: marked},
		{Subject: "bytes with a BOM", Data: []byte(marked)},
		{Subject: "typed bytes with a BOM", Data: []byte(marked), ContentType: "application/json"},
	}
	verdicts := c.receiver("verdicts")
	for _, reader := range languages {
		var expected, got []string
		for _, writer := range languages {
			c.send("write."+writer, oncemq.NewText("json."+reader))
			expected = append(expected, writer+" to "+reader+": true", writer+"'s outbox to "+reader+": true")
		}
		for _, m := range others {
			c.send("json."+reader, m)
			expected = append(expected, m.Subject+" to "+reader+": true")
		}
		for range expected {
			got = append(got, c.take(verdicts).Value.(string))
		}
		slices.Sort(expected)
		slices.Sort(got)
		t.Log(strings.Join(got, "; "))
		want(t, "verdicts", fmt.Sprint(got), fmt.Sprint(expected))
	}
}

func (c *crossing) checkRejections(t *testing.T) {
	for _, reader := range languages {
		letters := c.receiver("DLQ.json." + reader)
		for _, m := range []*oncemq.Message{oncemq.NewText("{pears"), oncemq.NewMessage([]byte("\"\xff\""))} {
			c.send("json."+reader, m)
			death := c.take(letters).Annotations["x-opt-oncemq-death"].([]any)[0].(map[string]any)
			t.Logf("%s: %.120s", reader, death["description"])
			want(t, reader, fmt.Sprint(death["reason"]), "rejected")
			want(t, reader+" gives the reason", strings.Contains(fmt.Sprint(death["description"]), "the body "), true)
		}
	}
}

func (c *crossing) checkTrace(t *testing.T) {
	c.send("place", oncemq.NewText("an order"))
	traceID := strings.Split(c.take(c.receiver("done")).Properties["traceparent"].(string), "-")[1]
	spans := slices.DeleteFunc(c.stop(), func(span exportedSpan) bool { return span.Trace != traceID })
	names := map[string]string{}
	for _, span := range spans {
		names[span.ID] = span.Service + " " + span.Name
	}
	parents := map[string]string{}
	for _, span := range spans {
		parents[names[span.ID]] = names[span.Parent]
		// Micrometer makes no links.
		if strings.HasPrefix(span.Name, "process ") && span.Name != "process place" && span.Service != "spring" {
			want(t, "links of "+names[span.ID], fmt.Sprint(span.Links), fmt.Sprint([]string{span.Parent}))
		}
	}
	chain := []string{
		"", "node process place", "node send payments", "python process payments", "python send paid",
		"go process paid", "go send mail", "spring mail process", "spring outbox send", "go process mailed", "go send done",
	}
	for i, name := range chain[1:] {
		parent, exists := parents[name]
		t.Logf("%s  %-24s under %q", traceID, name, parent)
		want(t, "parent of "+name, fmt.Sprint(exists, parent), fmt.Sprint(true, chain[i]))
	}
	want(t, fmt.Sprint("number of spans in ", names), len(spans), len(chain)-1)
}

package console

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/oncemq/oncemq"
)

// The tests in browser/console.js share one cluster and one browser, because starting them is the costly part.
func TestConsoleInABrowser(t *testing.T) {
	c := startSecured(t)
	c.openShop()
	c.addHostileText()
	t.Log(c.browse("console.js"))
}

func TestScreenshots(t *testing.T) {
	if os.Getenv("ONCEMQ_SCREENSHOTS") == "" {
		t.Skip(`run "make generate-screenshots"`)
	}
	c := startSecured(t)
	c.openShop()
	// A restart clears the charts of the burst that has filled the queues.
	c.check(errors.Join(c.nodes[0].Stop(syscall.SIGTERM), c.nodes[0].Start()))
	c.run(c.nodes[0], "", "check", "ready", "--wait", "2m")
	defer c.trade()()
	c.browse("screenshots.js")
}

// BenchmarkConsole reports how long each page takes to become usable, and what an open page costs the node.
func BenchmarkConsole(b *testing.B) {
	const queues, messages = 10_000, 1_000_000
	c := startSecured(b)
	c.openShop()
	var filling sync.WaitGroup
	for worker := range 20 {
		filling.Go(func() {
			for i := worker; i < queues; i += 20 {
				path := fmt.Sprintf("/api/v1/queues/tenant.%05d", i)
				if err := c.api.Call(c.ctx, "PUT", path, nil, nil); err != nil {
					b.Error(err)
					return
				}
			}
		})
	}
	filling.Wait()
	s := c.session(0, "shop", "loader")
	small := oncemq.NewText("a small message")
	c.send(s, "DLQ.deep", messages, func(int) *oncemq.Message { return small })
	c.send(s, "large", 1, func(int) *oncemq.Message { return oncemq.NewText(strings.Repeat("20 MB text", 2_000_000)) })
	for line := range strings.Lines(c.browse("speed.js")) {
		value, unit, _ := strings.Cut(strings.TrimSpace(line), " ")
		n, err := strconv.ParseFloat(value, 64)
		c.check(err)
		b.ReportMetric(n, unit)
	}
	b.ReportMetric(0, "ns/op")
}

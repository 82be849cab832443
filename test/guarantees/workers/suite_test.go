package workers

import (
	"flag"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"sync"
	"syscall"
	"testing"

	"github.com/oncemq/oncemq/internal/testing/testkit"
)

func TestMain(m *testing.M) {
	if os.Getenv(goDriverVariable) != "" {
		driveGo()
		return
	}
	flag.Parse()
	if *printTable {
		fmt.Println(table())
		return
	}
	// A shell's background job ignores SIGINT, and so would the drivers. They do not inherit a handler.
	if signal.Ignored(syscall.SIGINT) {
		signal.Notify(make(chan os.Signal, 1), syscall.SIGINT)
	}
	os.Exit(m.Run())
}

// scenario is a row of the table.
type scenario struct {
	name    string
	promise string
	play    func(*run)
	needs   feature
	rank    rank
	// faults gives each cell three nodes behind proxies, and flags a single node. The other cells share one node.
	faults bool
	flags  []string
}

// rank limits the fast form. It runs a cell if the scenario's rank is at least the client's.
type rank int

const (
	// lengthy is below all clients, so only the long form runs such a scenario.
	lengthy rank = iota - 1
	ordinary
	essential
	universal
	// beyond is above all scenarios. The packages under test/clients have fast tests of these clients' lost commits.
	beyond
)

func (s scenario) isFastFor(c *client) bool { return s.rank >= c.fastFrom }

// Most cells only wait, so several run at once whatever -parallel says.
const (
	clientsAtOnce = 4
	cellsAtOnce   = 4 // for each client
)

func TestWorkersKeepTheirPromises(t *testing.T) {
	t.Parallel()
	// With this time-out, only a closed socket returns a dead worker's message in time.
	shared := startNode(t, "--idle-timeout", "10m")
	concurrently(clientsAtOnce, allClients, func(c *client) {
		t.Run(c.name, func(t *testing.T) { runColumn(t, c, shared) })
	})
}

func runColumn(t *testing.T, c *client, shared *site) {
	rows := slices.DeleteFunc(slices.Clone(scenarios), func(s scenario) bool { return !c.has(s.needs) })
	slices.Reverse(rows) // the slowest are at the end of the table
	limit := cellsAtOnce
	if !testkit.Long() {
		rows = slices.DeleteFunc(rows, func(s scenario) bool { return !s.isFastFor(c) })
		if c.fastFrom > ordinary {
			limit = 1 // one process serves them all
		}
	}
	if len(rows) == 0 {
		testkit.LongOnly(t)
	}
	d := newDrivers(t, c)
	concurrently(limit, rows, func(s scenario) {
		t.Run(s.name, func(t *testing.T) {
			at := shared
			if s.faults {
				at = startCluster(t, c)
			} else if s.flags != nil {
				at = startNode(t, s.flags...)
			}
			r := newRun(t, d, at, s.name)
			s.play(r)
			for _, fault := range r.finish() {
				t.Error(fault)
			}
		})
	})
}

// concurrently calls f for each item, with at most limit calls at a time.
func concurrently[T any](limit int, items []T, f func(T)) {
	var running sync.WaitGroup
	slots := make(chan struct{}, limit)
	for _, item := range items {
		slots <- struct{}{}
		running.Go(func() {
			defer func() { <-slots }()
			f(item)
		})
	}
	running.Wait()
}

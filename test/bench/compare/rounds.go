package main

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/test/bench/interleave"
)

// mostFailures is how often a row of a workload may fail before it is given up. Its broker is then probably gone.
const mostFailures = 2

// warmUpRound is the name of every round that is not counted.
const warmUpRound = "warm-up"

// seasoned is the number of trials after which a row's JVMs have compiled most of what any workload needs.
const seasoned = 30

// comparison is a run in progress. A broker starts with the first part that needs it, and stays until the end.
type comparison struct {
	results
	dir      string              // where it publishes
	brokers  map[brokerID]broker // nil for one that did not start
	kafka    func() *kafkaNodes
	warmUps  map[cell]int   // by the workload's kind
	failures map[cell]int   // by the workload's ID
	tried    map[string]int // the number of trials, by row
	failed   []string       // what has failed in this run, without that of an earlier one
	runTrial func(b broker, w workload, row string, warmUp bool) (run, error)
}

type cell struct{ work, row string }

// brokerID identifies the nodes that rows share.
type brokerID struct {
	name  string // of a row, without the client
	nodes int    // 1, or 3 for a cluster of the broker's usual size
}

func newComparison(dir string) *comparison {
	return &comparison{
		results:  results{Rounds: *rounds, Duration: *duration, Runs: map[string]map[string][]run{}},
		dir:      dir,
		brokers:  map[brokerID]broker{},
		kafka:    sync.OnceValue(startKafka),
		warmUps:  map[cell]int{},
		failures: map[cell]int{},
		tried:    map[string]int{},
		runTrial: runTrial,
	}
}

// broker returns the broker of a row, and starts it if necessary. It returns nil if that has failed.
func (c *comparison) broker(w workload, row string) broker {
	name, _, _ := strings.Cut(row, ", ")
	id := brokerID{name, 3}
	if strings.HasSuffix(w.id, alone) {
		id.nodes = 1
	}
	if _, begun := c.brokers[id]; !begun {
		var b broker
		if err := attempt(ctx, func(*task) { b = c.start(w, id) }); err != nil {
			c.fail("the start of "+w.title(row), err)
		}
		c.brokers[id] = b
	}
	return c.brokers[id]
}

func (c *comparison) start(w workload, id brokerID) broker {
	switch id.name {
	case ours:
		return startCluster(localcluster.Config{Binary: *measured, Nodes: id.nodes})
	case former + ours:
		return startCluster(localcluster.Config{Binary: *before, Nodes: id.nodes})
	case floor:
		return startFloor(id.nodes)
	case rabbit:
		return startRabbit()
	case rabbitClassic:
		return c.broker(w, rabbit)
	case stream:
		return startNATS()
	case natsCore:
		return c.broker(w, stream)
	case kafkaSynced, kafkaLazy:
		return &kafka{kafkaNodes: c.kafka(), flush: id.name == kafkaSynced}
	case kafkaShare:
		return kafkaShares{&kafka{kafkaNodes: c.kafka(), flush: true}}
	}
	return startArtemis(min(id.nodes, 2))
}

func (c *comparison) stop() {
	for _, b := range c.brokers {
		if b == nil {
			continue
		}
		for _, pid := range b.pids() {
			_ = syscall.Kill(pid, syscall.SIGKILL) // Kafka's rows share their nodes
			until(func() error { return exited(pid) })
		}
	}
	disks.close()
}

// moveToVolumes stops all brokers, so that the next ones start on simulated volumes.
func (c *comparison) moveToVolumes() {
	c.stop()
	clear(c.brokers)
	clear(c.warmUps)
	clear(c.tried)
	disks = newVolumes(cloudVolume)
}

// measure runs all rounds of a part. Odd rounds reverse the order of the brokers.
func (c *comparison) measure(p part) {
	if p.volumes && disks.config == nil {
		c.moveToVolumes()
	}
	var brokers []broker
	for _, w := range p.workloads {
		for _, row := range w.chosenRows() {
			c.forget(w, row)
			if b := c.broker(w, row); b != nil {
				brokers = append(brokers, b)
			}
		}
	}
	if len(brokers) == 0 {
		return
	}
	c.warmUp(p.workloads)
	if p.delayed {
		network := delayPeers(brokers)
		defer func() { c.RoundTrip = network.stop() }()
	}
	for round := range c.Rounds {
		for _, w := range p.workloads {
			for _, row := range interleave.Order(round, w.chosenRows()) {
				c.count(round, w, row)
			}
		}
	}
}

// forget removes what an earlier run has stored about a row of a workload, and notes that it is measured again.
func (c *comparison) forget(w workload, row string) {
	if !*again {
		return
	}
	delete(c.Runs[w.id], row)
	c.Failed = slices.DeleteFunc(c.Failed, func(what string) bool { return strings.HasSuffix(what, " of "+w.title(row)) })
	if !slices.Contains(c.Repeated, w.name) {
		c.Repeated = append(c.Repeated, w.name)
	}
}

// warmUp runs the uncounted trials that the rows have not had in an earlier part.
func (c *comparison) warmUp(works []workload) {
	for range 2 * *warm {
		for _, w := range works {
			w.id = strings.TrimSuffix(w.id, apart)
			for _, row := range w.chosenRows() {
				if c.warmUps[cell{w.id, row}] < c.warmUpsOf(w, row) {
					c.warmUps[cell{w.id, row}]++
					c.try(warmUpRound, w, row)
				}
			}
		}
	}
}

// warmUpsOf returns the number of uncounted trials that a row needs.
func (c *comparison) warmUpsOf(w workload, row string) int {
	ownsJVM := strings.HasPrefix(row, "Artemis") || row == kafkaSynced || row == kafkaShare
	switch {
	case w.id == commitFailover: // the kill would end the JVM that has become warm
		return 0
	case row == aloneCore, ownsJVM && w.id == lightLoad: // few other trials run the code that these need
		return 2 * *warm
	case ownsJVM && c.tried[row] >= seasoned:
		return min(3, *warm)
	case ownsJVM:
		return *warm
	case javaClient(row) != "" || row == kafkaLazy: // these share their JVMs with the rows above
		return 1
	case w.backlog: // it first uses up the files that a broker has kept for reuse
		return 1
	}
	return 0
}

// count runs one trial, and saves the results so far.
func (c *comparison) count(round int, w workload, row string) {
	awaitIdle()
	if x, ok := c.try(fmt.Sprint("round ", round+1), w, row); ok {
		if c.Runs[w.id] == nil {
			c.Runs[w.id] = map[string][]run{}
		}
		c.Runs[w.id][row] = append(c.Runs[w.id][row], x)
	}
	c.publish(c.dir)
}

// try runs one trial, unless its row has been given up, and reports whether it succeeded.
func (c *comparison) try(round string, w workload, row string) (run, bool) {
	b := c.broker(w, row)
	if b == nil || c.failures[cell{w.id, row}] >= mostFailures {
		return run{}, false
	}
	c.tried[row]++
	title := round + " of " + w.title(row)
	began := time.Now()
	x, err := c.runTrial(b, w, row, round == warmUpRound)
	if err != nil {
		c.failures[cell{w.id, row}]++
		c.fail(title, err)
		return run{}, false
	}
	progress("%s, in %.1f s: %+v", title, time.Since(began).Seconds(), x)
	return x, true
}

func (c *comparison) fail(what string, err error) {
	fmt.Fprintf(os.Stderr, "FAILED: %s: %v\n", what, err)
	c.Failed = append(c.Failed, what)
	c.failed = append(c.failed, what)
}

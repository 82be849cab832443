package main

import (
	"fmt"
	"os"
	"strings"
	"sync"
	"syscall"

	"github.com/oncemq/oncemq/test/bench/interleave"
)

// mostFailures is how often a row of a workload may fail before it is given up. Its broker is then probably gone.
const mostFailures = 2

// comparison is a run in progress. A broker starts with the first part that needs it, and stays until the end.
type comparison struct {
	results
	dir      string            // where it publishes
	brokers  map[string]broker // by the names of their rows, without the client
	kafka    func() *kafkaNodes
	warmUps  map[cell]int // by the workload's kind
	failures map[cell]int // by the workload's ID
	runTrial func(b broker, w workload, row string) (run, error)
}

type cell struct{ work, row string }

func newComparison(dir string) *comparison {
	return &comparison{
		results:  results{Rounds: *rounds, Duration: *duration, Runs: map[string]map[string][]run{}},
		dir:      dir,
		brokers:  map[string]broker{},
		kafka:    sync.OnceValue(startKafka),
		warmUps:  map[cell]int{},
		failures: map[cell]int{},
		runTrial: runTrial,
	}
}

// broker returns the broker of a row, and starts it if necessary.
func (c *comparison) broker(row string) broker {
	name, _, _ := strings.Cut(row, ", ")
	if c.brokers[name] == nil {
		c.brokers[name] = c.start(name)
	}
	return c.brokers[name]
}

func (c *comparison) start(name string) broker {
	switch name {
	case ours:
		return startBinary(*measured)
	case former + ours:
		return startBinary(*before)
	case rabbit:
		return startRabbit()
	case stream:
		return startNATS()
	case kafkaSynced, kafkaLazy:
		return &kafka{kafkaNodes: c.kafka(), flush: name == kafkaSynced}
	}
	return startArtemis(2)
}

func (c *comparison) stop() {
	for _, b := range c.brokers {
		for _, pid := range b.pids() {
			_ = syscall.Kill(pid, syscall.SIGKILL) // Kafka's two rows share their nodes
			until(func() error { return exited(pid) })
		}
	}
}

// measure runs all rounds of a part. Odd rounds reverse the order of the brokers.
func (c *comparison) measure(p part) {
	var brokers []broker
	for _, w := range p.workloads {
		for _, row := range w.chosenRows() {
			brokers = append(brokers, c.broker(row))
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

// warmUp runs the uncounted trials that the rows have not had in an earlier part.
func (c *comparison) warmUp(works []workload) {
	for range *warm {
		for _, w := range works {
			w.id = w.kind()
			for _, row := range w.chosenRows() {
				if c.warmUps[cell{w.id, row}] < warmUpsOf(w, row) {
					c.warmUps[cell{w.id, row}]++
					c.try("warm-up", w, row)
				}
			}
		}
	}
}

// warmUpsOf returns the number of uncounted trials that a row needs.
func warmUpsOf(w workload, row string) int {
	switch {
	case w.id == commitFailover: // the kill would end the JVM that has become warm
		return 0
	case row == pairCore || row == pairQpid || row == kafkaSynced:
		return *warm
	case javaClient(row) != "" || row == kafkaLazy: // these share their JVMs with the rows above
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
	if c.failures[cell{w.id, row}] >= mostFailures {
		return run{}, false
	}
	title := fmt.Sprintf("%s of %s (%s)", round, w.name, row)
	x, err := c.runTrial(c.broker(row), w, row)
	if err != nil {
		c.failures[cell{w.id, row}]++
		c.fail(title, err)
		return run{}, false
	}
	progress("%s: %+v", title, x)
	return x, true
}

func (c *comparison) fail(what string, err error) {
	fmt.Fprintf(os.Stderr, "FAILED: %s: %v\n", what, err)
	c.Failed = append(c.Failed, what)
}

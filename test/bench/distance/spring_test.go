package distance

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/clients"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// Boot would configure each of these clients, because the class path has both.
const (
	artemisSetup  = "org.springframework.boot.artemis.autoconfigure.ArtemisAutoConfiguration"
	activeMQSetup = "org.springframework.boot.activemq.autoconfigure.ActiveMQAutoConfiguration"
)

// springClients and springOperations make up the rows of the manual's table for Spring.
var (
	springClients = map[string]client{
		"Our starter": starter,
		"Artemis":     spring("--spring.artemis.broker-url=tcp://", activeMQSetup),
		"ActiveMQ":    spring("--spring.activemq.broker-url=tcp://", artemisSetup),
	}
	springOperations = map[string]string{
		"`JmsTemplate.send`": send, "`JmsTemplate.receive`": "receive",
		"a listener with `@SendTo`": worker, "a listener with a `JmsTemplate`": "template",
	}
)

// spring returns a Spring Boot application, which gets the node's address after option.
func spring(option string, excluded ...string) client {
	return func(t *testing.T, addr, operation, queue string) func() {
		return program(t, clients.Command(t, "boot-4.2.0", "RepeatSpring", operation, queue, option+addr,
			"--spring.autoconfigure.exclude="+strings.Join(excluded, ",")))
	}
}

func starter(t *testing.T, addr, operation, queue string) func() {
	const jar = "../../../jms/spring/target/oncemq-spring-boot-starter.jar"
	cluster.NeedSetup(t, jar)
	t.Setenv("CLASSPATH", jar+":../../../jms/jakarta/target/oncemq-jms.jar:../../../.cache/clients/"+clients.Qpid+"/*")
	return spring("--oncemq.url=amqp://", artemisSetup, activeMQSetup)(t, addr, operation, queue)
}

// forSpringRows runs a test for each row, with that row's cells for round trips and for entries.
func forSpringRows(t *testing.T, test func(t *testing.T, start client, operation string, cells []string)) {
	for _, name := range slices.Sorted(maps.Keys(springClients)) {
		for _, label := range slices.Sorted(maps.Keys(springOperations)) {
			t.Run(name+"/"+springOperations[label], func(t *testing.T) {
				test(t, springClients[name], springOperations[label], documented(t, name+" | "+label))
			})
		}
	}
}

func TestSpringsRoundTripsAreAsDocumented(t *testing.T) {
	if *roundTrip == 0 {
		t.Skip("it measures time: run make bench-round-trips")
	}
	s := newSetting(t)
	forSpringRows(t, func(t *testing.T, start client, operation string, cells []string) {
		next := start(t, s.node.AMQP, operation, filledQueue(t, s.Cluster))
		s.delay(0, *roundTrip)
		defer s.delay(0, 0)
		got := roundTripsOf(next)
		t.Logf("%.2f", got)
		if strconv.Itoa(int(got+jitter)) != cells[0] {
			t.Errorf("got %.2f round trips between nodes, but costs.md says %s", got, cells[0])
		}
	})
}

func TestSpringTakesNoMoreEntriesThanDocumented(t *testing.T) {
	testkit.LongOnly(t)
	const turns = 40
	c := cluster.Start(t, 1)
	forSpringRows(t, func(t *testing.T, start client, operation string, cells []string) {
		next := start(t, c.Nodes[0].AMQP, operation, filledQueue(t, c))
		turn := func() int {
			next()
			return int(must(c.Nodes[0].Status(t.Context())).AppliedIndex)
		}
		for range skipped {
			turn()
		}
		began := time.Now()
		first, last := turn(), 0
		for range turns {
			last = turn()
		}
		t.Logf("%.2f entries for each operation", float64(last-first)/turns)
		if limit := int(must(strconv.ParseFloat(cells[1], 64))*turns) + otherEntries(began); last-first > limit {
			t.Errorf("%d operations took %d entries, want at most %d", turns, last-first, limit)
		}
	})
}

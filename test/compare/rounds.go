package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/oncemq/oncemq/internal/cli/bench"
)

// vendors are the rows that use a client of Artemis or Open MQ. They are a part of their own.
var vendors = []string{oursCore, pairCore, oursOpenMQ, openMQ}

// compare measures the workloads, with Go clients and Qpid JMS.
func (r *results) compare() {
	o, brokers := r.start("peers", works, false)
	defer stopAll(o, brokers)
	r.IdleMiB, r.IdleOwnMiB = resident(o.pids()), memory(o.pids(), "RssAnon:")
	for round := -*warm; round < *rounds; round++ {
		r.round(round, works, brokers)
	}
	r.profileWorks(o, ours, oursJMS)
}

// compareFailovers measures how soon each broker serves again after its leader is killed.
func (r *results) compareFailovers() {
	o, brokers := r.start("failover", kills, false)
	defer stopAll(o, brokers)
	for round := range *rounds {
		r.round(round, kills, brokers)
	}
}

// compareClients measures the workloads with the clients of Artemis and Open MQ.
func (r *results) compareClients() {
	o, brokers := r.start("clients", works, true)
	defer stopAll(o, brokers)
	for round := -*warm; round < *rounds; round++ {
		r.round(round, works, brokers)
	}
	r.profileWorks(o, oursCore, oursOpenMQ)
}

// compareSteady measures the steady workloads. The JVMs first get a short run that is not counted.
func (r *results) compareSteady() {
	o, brokers := r.start("steady", steady, false)
	defer stopAll(o, brokers)
	defer func(usual time.Duration) { *duration = usual }(*duration)
	*duration = *steadyFor / 3
	r.round(-1, steady, brokers)
	*duration = *steadyFor
	r.round(0, steady, brokers)
}

// start starts the brokers that a part needs, by the name of their rows, and forgets the part's earlier runs.
func (r *results) start(part string, works []work, vendorClients bool) (*cluster, map[string]broker) {
	o := startOurs(3)
	starters := peerStarters()
	for _, name := range []string{ours, oursJMS, ownLog, oursCore, oursOpenMQ} {
		starters[name] = func() broker { return o }
	}
	brokers := map[string]broker{}
	earlier := sync.OnceValue(func() broker { return startBinary(*before, 3) })
	for _, w := range works {
		if r.Runs[w.id] == nil {
			r.Runs[w.id] = map[string][]run{}
		}
		for _, name := range w.on {
			if slices.Contains(vendors, name) != vendorClients {
				continue
			}
			if delete(r.Runs[w.id], name); w.wants(name) && starters[name] != nil {
				brokers[name] = starters[name]()
			}
			if *before != "" && brokers[name] != nil && strings.HasPrefix(name, ours) {
				brokers[former+name] = earlier()
			}
		}
	}
	if *peers != "" {
		r.About[part] += " " + strings.TrimSpace(read(*peers+"/versions")) + "."
	}
	return o, brokers
}

// peerStarters returns, by row, what starts the other brokers. Rows of one broker share it.
func peerStarters() map[string]func() broker {
	if *peers == "" {
		return map[string]func() broker{}
	}
	pairs := sync.OnceValue(func() broker { return startArtemis(2) })
	rabbits := sync.OnceValue(func() broker { return startRabbit() })
	kafkas := sync.OnceValue(startKafka)
	return map[string]func() broker{
		pair: pairs, pairCore: pairs, rabbit: rabbits, rabbitJMS: rabbits,
		lone:        sync.OnceValue(func() broker { return startArtemis(1) }),
		stream:      sync.OnceValue(func() broker { return startNATS() }),
		openMQ:      sync.OnceValue(func() broker { return startOpenMQ() }),
		kafkaLazy:   func() broker { return &kafka{kafkaNodes: kafkas()} },
		kafkaSynced: func() broker { return &kafka{kafkaNodes: kafkas(), flush: true} },
	}
}

// stopAll stops the brokers and deletes their data. After a failure it leaves everything, for the logs.
func stopAll(o *cluster, brokers map[string]broker) {
	if failure := recover(); failure != nil {
		panic(failure)
	}
	o.stop()
	for _, b := range brokers {
		for _, pid := range b.pids() {
			if b != broker(o) {
				_ = syscall.Kill(pid, syscall.SIGKILL) // two rows may share it
				until(func() error { return gone(pid) })
			}
		}
	}
	for _, name := range []string{"artemis*", "rabbit*", "nats*", "kafka*", "openmq"} {
		for _, dir := range must(filepath.Glob(scratch + "/" + name)) {
			check(os.RemoveAll(dir))
		}
	}
}

// round runs each work on each broker, every other time in reverse. Those below 0 warm up.
func (r *results) round(round int, works []work, brokers map[string]broker) {
	for _, w := range works {
		names := append(slices.Clone(w.on), former+ours, former+oursJMS, former+oursCore, former+oursOpenMQ)
		if round%2 != 0 {
			slices.Reverse(names)
		}
		for _, name := range names {
			cold := javaClient(name) != "" && (!strings.HasPrefix(name, ours) || round == -1) ||
				strings.HasPrefix(name, kafkaLazy)
			if !w.wants(strings.TrimPrefix(name, former)) || brokers[name] == nil || round < 0 && !cold {
				continue
			}
			title := fmt.Sprintf("round %d, %s, %s", round+1, w.id, name)
			x := on(brokers[name], title, func(t *trial) bench.Result { return t.do(w, name) })
			if round >= 0 {
				r.Runs[w.id][name] = append(r.Runs[w.id][name], x)
			}
		}
	}
}

// profileWorks runs each work of ours once more, for twice as long, with a profile.
func (r *results) profileWorks(o *cluster, names ...string) {
	r.Profiles = slices.DeleteFunc(r.Profiles, func(x run) bool {
		_, name, _ := strings.Cut(x.Name, ", ")
		return slices.Contains(names, name)
	})
	for _, w := range works {
		for _, name := range names {
			if *profiling && w.wants(name) {
				r.Profiles = append(r.Profiles, on(o, w.id+", "+name, func(t *trial) bench.Result {
					t.Duration *= 2
					t.profile(w.id + " " + name)
					return t.do(w, name)
				}))
			}
		}
	}
}

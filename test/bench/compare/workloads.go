package main

import (
	"regexp"
	"slices"
	"strings"
)

// The names of the rows. Each is a broker and, unless it is the broker's Go client, the client that is used.
const (
	ours        = "OncemQ"
	rabbit      = "RabbitMQ"
	stream      = "JetStream"
	kafkaSynced = "Kafka with flush"
	kafkaLazy   = "Kafka without flush"
	oursCore    = "OncemQ, Artemis client"
	pairCore    = "Artemis pair, Artemis client"
	oursQpid    = "OncemQ, Qpid JMS"
	pairQpid    = "Artemis pair, Qpid JMS"

	former = "former " // prefix for an OncemQ row that runs the -before binary
)

// The kinds of workload. They are also the commands of Compare.java.
const (
	lightLoad      = "light"
	singleSend     = "single"
	flood          = "flood"
	transactions   = "transactions"
	transfers      = "transfers"
	drain          = "drain"
	sendFailover   = "send-failover"
	commitFailover = "commit-failover"

	// apart follows the kind in the ID of a workload whose nodes are far apart.
	apart = "/apart"
)

// workload is one thing to measure, and the rows to measure it on. Each session has its own connection.
type workload struct {
	id          string // the key in results.json
	name, about string // shown on the page
	sessions    int
	figures     []figure
	on          []string
}

var lightWorkloads = []workload{{
	id: lightLoad, name: "light load", sessions: 1,
	about: "One client sends 100 messages a second, and another consumes them. The CPU time is that of all\n" +
		"three nodes, without the clients. The latency is from send to receive.",
	figures: []figure{cpuTime, medianLatency},
	on:      []string{ours, rabbit, stream},
}}

var busyWorkloads = []workload{
	{
		id: singleSend, name: "single send", sessions: 1,
		about:   "One sender waits for each confirmation before it sends the next message.",
		figures: []figure{medianLatency},
		on:      []string{ours, rabbit, stream, kafkaSynced, oursCore, pairCore},
	},
	{
		id: flood, name: "pipelined sends", sessions: 16,
		about: "Sixteen senders keep 64 messages in flight each, and four consumers receive. Beside them, a quiet\n" +
			"client sends to another queue, and pauses for 10 ms after each confirmation.",
		figures: []figure{rate, quietMedian, quietTail},
		on:      []string{ours, rabbit, stream, kafkaSynced, kafkaLazy, oursCore, pairCore},
	},
	{
		id: transactions, name: "transactions", sessions: 16,
		about:   "Sixteen sessions commit transactions of 10 sends, and four consumers receive. The rate counts commits.",
		figures: []figure{rate},
		on:      []string{ours, rabbit, stream, kafkaSynced, oursCore, pairCore},
	},
	{
		id: transfers, name: "transfer, 16 sessions", sessions: 16,
		about:   "Each session receives a message, sends one to the same queue, and commits both.",
		figures: []figure{rate},
		on:      []string{ours, rabbit, kafkaSynced, oursCore, pairCore, oursQpid, pairQpid},
	},
	{
		id: drain, name: "draining a queue", sessions: 16,
		about:   "Sixteen consumers receive and acknowledge the messages of a queue that was filled beforehand.",
		figures: []figure{rate},
		on:      []string{ours, rabbit, stream, kafkaSynced, oursCore, pairCore},
	},
}

var distantWorkloads = []workload{
	{
		id: singleSend + apart, name: "single send between zones", sessions: 1,
		about:   "One sender at a follower waits for each confirmation.",
		figures: []figure{medianLatency},
		on:      []string{ours, rabbit, stream, oursCore, pairCore},
	},
	{
		id: transfers + apart, name: "transfer between zones", sessions: 16,
		about:   "Sixteen sessions, spread over the nodes, each receive a message, send one, and commit both.",
		figures: []figure{rate},
		on:      []string{ours, rabbit, oursCore, pairCore},
	},
}

var failoverWorkloads = []workload{
	{
		id: sendFailover, name: "failover of sends", sessions: 1,
		about:   "The gap is the longest time between two confirmed sends after `kill -9` of the leader.",
		figures: []figure{gap},
		on:      []string{ours, rabbit},
	},
	{
		id: commitFailover, name: "failover of commits", sessions: 1,
		about:   "The same, between two commits.",
		figures: []figure{gap},
		on:      []string{ours, oursQpid, pairQpid},
	},
}

func allWorkloads() []workload {
	return slices.Concat(lightWorkloads, busyWorkloads, distantWorkloads, failoverWorkloads)
}

func workloadByID(id string) workload {
	all := allWorkloads()
	return all[slices.IndexFunc(all, func(w workload) bool { return w.id == id })]
}

func (w workload) kind() string { return strings.TrimSuffix(w.id, apart) }

// rows returns every row that the workload can have. Each of OncemQ's is followed by that of the -before binary.
func (w workload) rows() (names []string) {
	for _, name := range w.on {
		names = append(names, name)
		if strings.HasPrefix(name, ours) {
			names = append(names, former+name)
		}
	}
	return names
}

// chosenRows returns the rows that the flags ask for.
func (w workload) chosenRows() []string {
	wanted := regexp.MustCompile(*only)
	return slices.DeleteFunc(w.rows(), func(name string) bool {
		name, isFormer := strings.CutPrefix(name, former)
		noBinary := isFormer && *before == ""
		notInstalled := !strings.HasPrefix(name, ours) && *peers == ""
		return noBinary || notInstalled || !wanted.MatchString(w.name+", "+name)
	})
}

// counterpart returns the row of OncemQ that has the same kind of client as the named row.
func counterpart(name string) string {
	if _, client, found := strings.Cut(name, ", "); found {
		return ours + ", " + client
	}
	return ours
}

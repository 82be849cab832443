package main

import (
	"regexp"
	"slices"
	"strings"
)

// The names of the rows. Each is a broker and, unless it is the broker's Go client, the client that is used.
const (
	ours          = "OncemQ"
	oursJMS       = "OncemQ, JMS"
	ownLog        = "bench raw"
	pair          = "Artemis pair, JMS"
	singleArtemis = "one Artemis, JMS"
	rabbit        = "RabbitMQ"
	stream        = "JetStream"

	rabbitJMS   = "RabbitMQ, JMS"
	kafkaLazy   = "Kafka"
	kafkaSynced = "Kafka with flush"
	oursCore    = "OncemQ, Artemis client"
	pairCore    = "Artemis pair, Artemis client"
	oursOpenMQ  = "OncemQ, Open MQ client"
	openMQ      = "Open MQ, Open MQ client"
	oursSTOMP   = "OncemQ, STOMP"
	pairSTOMP   = "Artemis pair, STOMP"

	former = "former " // prefix for an OncemQ row that runs the -before binary
)

// workload is one thing to measure, and the rows to measure it on. Each session has its own connection.
type workload struct {
	id          string // the key in results.json, and the command for Compare.java
	name, about string // shown on the page
	sessions    int
	on          []string
}

func (w workload) kind() string { return strings.Split(w.id, "/")[0] }

// wants reports whether the workload runs on the named row, taking -only into account.
func (w workload) wants(name string) bool {
	return slices.Contains(w.on, name) &&
		(must(regexp.MatchString(*only, w.name+", "+name)) || must(regexp.MatchString(*only, w.id+", "+name)))
}

var workloads = []workload{
	{
		"W1", "single send", "One sender waits for each confirmation before it sends the next message.",
		1,
		[]string{kafkaLazy, kafkaSynced, ours, rabbit, rabbitJMS, oursJMS, pair, oursCore, pairCore, oursSTOMP, pairSTOMP},
	},
	{
		"W2", "pipelined sends", "Sixteen senders keep 64 messages in flight each.",
		16,
		[]string{
			kafkaLazy, kafkaSynced, ownLog, ours, stream, rabbit, rabbitJMS, oursJMS, pair, oursCore, pairCore,
			oursSTOMP, pairSTOMP,
		},
	},
	{
		"W3", "transactions", "Sixteen sessions commit transactions of 10 sends. An operation is one transaction.",
		16,
		[]string{
			kafkaLazy, kafkaSynced, rabbit, stream, ours, pair, oursJMS, oursCore, pairCore, oursOpenMQ, openMQ,
			oursSTOMP, pairSTOMP,
		},
	},
	{
		"W4", "draining a queue", "Sixteen consumers empty a queue that was filled beforehand.",
		16,
		[]string{kafkaSynced, stream, ours, rabbit, rabbitJMS, singleArtemis, oursJMS, oursCore, pairCore},
	},
	{
		"W5/1", "transfer, 1 session", "One session receives a message, sends one, and commits both.",
		1,
		[]string{ours, pair, oursJMS},
	},
	{
		"W5/16", "transfer, 16 sessions", "Sixteen sessions each receive a message, send one, and commit both.",
		16,
		[]string{kafkaLazy, kafkaSynced, rabbit, ownLog, ours, pair, oursJMS, oursCore, pairCore, oursOpenMQ, openMQ},
	},
	{
		"W6", "end-to-end latency", "The time from send to receive, at 1,000 messages per second.",
		1,
		[]string{ours, rabbit},
	},
}

// kills are the failover workloads. They are a separate part, because a restarted JVM is cold.
var kills = []workload{
	{
		"W8", "failover of sends", "The time from `kill -9` of the leader to the next confirmed send.",
		1,
		[]string{ours, rabbit},
	},
	{
		"W8tx", "failover of commits", "The time from `kill -9` of the leader to the next commit.",
		1,
		[]string{ours, pair, oursJMS},
	},
}

func allWorkloads() []workload { return slices.Concat(deployed, workloads, kills, shapes, distant) }

// workloadByID returns the workload with the given ID.
func workloadByID(id string) workload {
	all := allWorkloads()
	return all[slices.IndexFunc(all, func(w workload) bool { return w.id == id })]
}

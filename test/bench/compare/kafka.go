package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncemq/oncemq/internal/bench"
)

// kafkaNodes is three Kafka nodes, each a broker and a controller.
type kafkaNodes struct {
	nodes  []int
	client *kgo.Client
	admin  *kadm.Client
}

var kafkaURLs = []string{"127.0.0.1:6501", "127.0.0.1:6502", "127.0.0.1:6503"}

const kafkaSettings = `node.id=%d
process.roles=broker,controller
listeners=PLAINTEXT://127.0.0.1:650%[1]d,CONTROLLER://127.0.0.1:651%[1]d
controller.listener.names=CONTROLLER
controller.quorum.voters=1@127.0.0.1:6511,2@127.0.0.1:6512,3@127.0.0.1:6513
log.dirs=%s/data
min.insync.replicas=2
offsets.topic.num.partitions=3
transaction.state.log.num.partitions=3
group.initial.rebalance.delay.ms=0
log.segment.delete.delay.ms=0
`

// kafkaJVM has the heap and the options of Kafka's start script.
const kafkaJVM = `java -Xms1g -Xmx1g -XX:+UseG1GC -XX:MaxGCPauseMillis=20 -XX:InitiatingHeapOccupancyPercent=35
-XX:+ExplicitGCInvokesConcurrent -XX:MaxInlineLevel=15`

func startKafka() *kafkaNodes {
	k := &kafkaNodes{}
	for id := 1; id <= 3; id++ {
		dir, jars := fmt.Sprint(scratch, "/kafka", id), *peers+"/kafka/lib/*"
		write(dir+"/settings", fmt.Sprintf(kafkaSettings, id, dir)+shareSettings)
		output("java", "-cp", jars, "kafka.tools.StorageTool", "format", "-t", "b25jZW1xLWNvbXBhcmUtMQ",
			"-c", dir+"/settings")
		command := append(strings.Fields(kafkaJVM), "-cp", jars, "kafka.Kafka", "settings")
		k.nodes = append(k.nodes, spawn(dir, command...))
	}
	k.client = must(kgo.NewClient(kgo.SeedBrokers(kafkaURLs...)))
	k.admin = kadm.NewClient(k.client)
	until(func() error {
		if brokers, err := k.admin.ListBrokers(ctx); len(brokers) < 3 {
			return errors.Join(errors.New("not all Kafka nodes are up"), err)
		}
		return nil
	})
	return k
}

// kafka is the Kafka cluster with one durability setting. A queue is a topic with one partition, so that it
// keeps one order as the other brokers' queues do.
type kafka struct {
	*kafkaNodes
	flush   bool     // sync each message, also in the logs of offsets and transactions
	created []string // the current trial's topics
	// records is the consumer of the current queue. A group has only one consumer for each partition, so all
	// clients share it.
	records *kafkaRecords
}

func (k *kafka) pids() []int { return k.nodes }

func (k *kafka) create(queue string) []string {
	every := "9223372036854775807"
	if k.flush {
		every = "1"
	}
	change := []kadm.AlterConfig{{Name: "log.flush.interval.messages", Value: &every}}
	check(must(k.admin.AlterBrokerConfigs(ctx, change))[0].Err)
	k.addTopic(queue)
	k.records = &kafkaRecords{topic: queue}
	return kafkaURLs
}

func (k *kafka) addTopic(name string) {
	must(k.admin.CreateTopic(ctx, 1, 3, nil, name))
	k.created = append(k.created, name)
	until(func() error {
		ends, err := k.admin.ListEndOffsets(ctx, name)
		return errors.Join(err, ends.Error())
	})
}

func (k *kafka) remove(string) {
	k.records.close()
	check(must(k.admin.DeleteTopics(ctx, k.created...)).Error())
	k.created = nil
}

func kafkaOptions(topic string, more ...kgo.Opt) []kgo.Opt {
	return append(more, kgo.SeedBrokers(kafkaURLs...), kgo.DefaultProduceTopic(topic), kgo.ProducerLinger(0),
		kgo.ProducerBatchCompression(kgo.NoCompression()),
		// By default, a transaction that begins before the previous one is cleaned up waits 250 ms.
		kgo.RetryBackoffFn(func(int) time.Duration { return 5 * time.Millisecond }),
		kgo.ConcurrentTransactionsBackoff(5*time.Millisecond),
		kgo.MetadataMinAge(50*time.Millisecond)) // otherwise a new topic can stall its first send for 5 s
}

func consuming(topic string) []kgo.Opt {
	return kafkaOptions(topic, kgo.ConsumerGroup(topic), kgo.ConsumeTopics(topic),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()))
}

// circulate gives each session a topic of its own, because a partition has only one consumer.
func (k *kafka) circulate(t *trial) bench.Result {
	var sessions []*kgo.GroupTransactSession
	defer func() {
		for _, s := range sessions {
			s.Close()
		}
	}()
	return must(t.Measure(t.ctx, "", t.Sessions, func(i int) (bench.Op, error) {
		topic := fmt.Sprint(t.Queue, ".", i)
		k.addTopic(topic)
		filler := k.dial(nil, topic)
		defer filler.close()
		var confirmed bench.Op
		for range 1000 {
			confirmed = must(filler.send(t.ctx, bench.Body(size)))
		}
		check(confirmed(t.ctx))
		s := must(kgo.NewGroupTransactSession(append(consuming(topic), kgo.TransactionalID(rand.Text()))...))
		sessions = append(sessions, s)
		move := func(ctx context.Context) error { return kafkaMove(ctx, s) }
		return move, move(t.ctx) // joins the group before the measurement starts
	}))
}

func kafkaMove(ctx context.Context, s *kgo.GroupTransactSession) error {
	got := s.PollRecords(ctx, 1)
	if err := errors.Join(got.Err(), s.Begin()); err != nil {
		return err
	}
	got.EachRecord(func(r *kgo.Record) { s.Produce(ctx, &kgo.Record{Value: r.Value}, nil) })
	committed, err := s.End(ctx, kgo.TryCommit)
	if !committed {
		return errors.Join(errors.New("the transaction was aborted"), err)
	}
	return nil
}

// kafkaRecords delivers a topic's records one at a time. If it is given no client, it joins a consumer group, and
// commits the offsets in the background.
type kafkaRecords struct {
	topic   string
	mu      sync.Mutex
	client  *kgo.Client
	fetched []*kgo.Record
}

func (r *kafkaRecords) next(ctx context.Context) (*kgo.Record, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.client == nil {
		r.client = must(kgo.NewClient(consuming(r.topic)...))
	}
	for len(r.fetched) == 0 {
		got := r.client.PollFetches(ctx)
		if err := got.Err(); err != nil {
			return nil, err
		}
		r.fetched = got.Records()
	}
	record := r.fetched[0]
	r.fetched = r.fetched[1:]
	return record, nil
}

func (r *kafkaRecords) receive(ctx context.Context) ([]byte, error) {
	record, err := r.next(ctx)
	if err != nil {
		return nil, err
	}
	return record.Value, nil
}

func (r *kafkaRecords) close() {
	if r.client != nil {
		r.client.Close()
	}
}

type kafkaClient struct {
	topic    string
	producer *kgo.Client // created on first use, which decides whether it is transactional
	records  *kafkaRecords
}

func (k *kafka) dial(_ []string, queue string) client {
	return &kafkaClient{topic: queue, records: k.records}
}

func (c *kafkaClient) send(ctx context.Context, body []byte) (bench.Op, error) {
	if c.producer == nil {
		c.producer = must(kgo.NewClient(kafkaOptions(c.topic)...))
	}
	answer := make(chan error, 1)
	c.producer.Produce(ctx, &kgo.Record{Value: body}, func(_ *kgo.Record, err error) { answer <- err })
	return func(context.Context) error { return <-answer }, nil
}

func (c *kafkaClient) commit(ctx context.Context, body []byte) error {
	if c.producer == nil {
		c.producer = must(kgo.NewClient(kafkaOptions(c.topic, kgo.TransactionalID(rand.Text()))...))
	}
	if err := c.producer.BeginTransaction(); err != nil {
		return err
	}
	records := make([]*kgo.Record, batch)
	for i := range records {
		records[i] = &kgo.Record{Value: body}
	}
	err := c.producer.ProduceSync(ctx, records...).FirstErr()
	return errors.Join(err, c.producer.EndTransaction(ctx, kgo.TransactionEndTry(err == nil)))
}

func (c *kafkaClient) receive(ctx context.Context) ([]byte, error) { return c.records.receive(ctx) }

func (c *kafkaClient) close() {
	if c.producer != nil {
		c.producer.Close()
	}
}

package bridge

import (
	"bytes"
	"testing"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/oncemq/oncemq/internal/transport/faultproxy"
)

// disguise gives RabbitMQ another product name.
type disguise struct{}

func (disguise) Closed() {}

func (disguise) Pass(_ faultproxy.Direction, b []byte) (forward []byte, cut bool) {
	return bytes.ReplaceAll(b, []byte("RabbitMQ"), []byte("StrangeQ")), false
}

// pullFromUnknown bridges the queue as that of an unknown broker, until only a message that cannot cross is left.
func (q *rabbitQueue) pullFromUnknown(t *testing.T) {
	line := &faultproxy.Proxy{Addr: "127.0.0.1:0", Target: q.other.addr}
	line.NewFilter = func() faultproxy.Filter { return disguise{} }
	check(line.Listen())
	t.Cleanup(line.Close)
	q.publish(20, invalidFirst)
	q.pull("--until-empty", "--from", "amqp://"+line.Addr+"//queues/"+q.name)
	q.takeInOrder(q.name, 1, 20)
	q.awaitHeldBack(q.name, "1 of its messages cannot cross")
}

func unknownSourceKeepsRefusedMessage(t *testing.T, q *rabbitQueue) {
	q.declare(q.name, amqp091.Table{})
	q.pullFromUnknown(t)
	q.cli("bridge pause " + q.name)
	q.awaitReady(q.name, 1)
}

func operatorAllowsRejecting(t *testing.T, q *rabbitQueue) {
	q.declare(q.name+".dead", amqp091.Table{})
	q.declare(q.name, amqp091.Table{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": q.name + ".dead"})
	q.pullFromUnknown(t)
	q.cli("bridge set --until-empty=false --source-keeps-rejected " + q.name)
	q.awaitReady(q.name+".dead", 1)
	q.await(q.name, "running", "look for it among the source's dead letters")
}

package amqp

import (
	"context"
	"fmt"
	"os"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/oncemq/oncemq/internal/localcluster"
	msgcodec "github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// waitTimeout limits every wait for something that must happen.
const waitTimeout = testkit.Patience

// These are the AMQP and admin addresses of the node that all tests share.
var address, adminAddress string

func TestMain(m *testing.M) { os.Exit(withNode(m.Run)) }

// withNode starts the shared node, calls run, and returns its exit status.
func withNode(run func() int) int {
	dir, err := os.MkdirTemp("", "oncemq-protocol")
	if err != nil {
		return failed(err)
	}
	defer func() { _ = os.RemoveAll(dir) }()
	binary, err := cluster.Build()
	if err != nil {
		return failed(err)
	}
	c, err := localcluster.Start(localcluster.Config{Binary: binary, Dir: dir, Nodes: 1})
	if err != nil {
		return failed(err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), testkit.Patience)
	defer cancel()
	if err := c.WaitReady(ctx); err != nil {
		_ = c.Close()
		return failed(err)
	}
	address, adminAddress = c.Nodes()[0].AMQP, c.Nodes()[0].Admin
	code := run()
	select {
	case e := <-c.Unexpected():
		code = failed(e.Err)
	default:
	}
	if err := c.Close(); err != nil {
		return failed(err)
	}
	return code
}

func failed(err error) int {
	fmt.Fprintln(os.Stderr, "the node of the tests:", err)
	return 1
}

var names atomic.Uint64

// queueName returns a unique queue name.
func queueName(t *testing.T) string {
	return fmt.Sprintf("%s.%d", strings.ReplaceAll(t.Name(), "/", "."), names.Add(1))
}

// filled returns the name of a new queue that holds the texts.
func filled(t *testing.T, texts ...string) string {
	t.Helper()
	name := queueName(t)
	put(t, name, texts...)
	return name
}

// put sends texts to a queue, over a new connection.
func put(t *testing.T, queue string, texts ...string) {
	t.Helper()
	p := open(t)
	l := p.begin().sender(queue)
	for _, s := range texts {
		l.want(l.send(text(s)), &amqp.Accepted{})
	}
	p.close()
}

// wantQueue consumes all available messages of a queue, and checks their texts.
func wantQueue(t *testing.T, queue string, want ...string) {
	t.Helper()
	if got := texts(takeAll(t, queue)); strings.Join(got, ",") != strings.Join(want, ",") {
		t.Fatalf("queue %s holds %q, want %q", queue, got, want)
	}
}

// takeAll consumes the available messages of a queue, up to 1,000.
func takeAll(t *testing.T, queue string) (all []message) {
	t.Helper()
	p := open(t)
	l := p.begin().receiver(queue)
	l.flow(1000, func(f *amqp.Flow) { f.Drain = true })
	for {
		_, body, payload := p.next()
		switch x := body.(type) {
		case *amqp.Transfer:
			m := l.collect(x, payload)
			l.s.settle(m.id, &amqp.Accepted{})
			all = append(all, m)
		case *amqp.Flow:
			if x.Handle.Set && x.Drain {
				p.close()
				return all
			}
		default:
			t.Fatalf("an unexpected %s", amqp.NameOf(body))
		}
	}
}

// awaitTexts waits for the next messages of a queue, consumes them and checks their texts. Use it for messages
// that return to the queue asynchronously.
func awaitTexts(t *testing.T, queue string, want ...string) (all []message) {
	t.Helper()
	p := open(t)
	l := p.begin().receiver(queue)
	l.flow(uint32(len(want)))
	for range want {
		m := l.receive()
		l.s.settle(m.id, &amqp.Accepted{})
		all = append(all, m)
	}
	p.close()
	if got := texts(all); strings.Join(got, ",") != strings.Join(want, ",") {
		t.Fatalf("queue %s gave %q, want %q", queue, got, want)
	}
	return all
}

func texts(all []message) (list []string) {
	for _, m := range all {
		list = append(list, m.text())
	}
	return list
}

// text returns a message with a string as its body.
func text(s string) []byte { return msgcodec.AppendAMQPValue(nil, s) }

// addressed returns a message for the anonymous relay.
func addressed(to, s string) []byte {
	return msgcodec.AppendAMQPValue(msgcodec.AppendProperties(nil, &msgcodec.Properties{To: to}), s)
}

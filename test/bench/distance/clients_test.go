package distance

import (
	"context"
	"crypto/rand"
	"errors"
	"net"
	"os"
	"os/exec"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/test/harness/clients"
	"github.com/oncemq/oncemq/test/harness/cluster"
	"github.com/oncemq/oncemq/test/harness/stompconn"
)

// The operations. Each sends to the queue "out", and a worker receives from a queue that is filled beforehand.
const (
	send        = "send"
	transaction = "transaction"
	worker      = "worker"
	// acknowledge only receives a message, without a transaction.
	acknowledge = "acknowledge"
)

// batch is the number of sends in a transaction.
const batch = 10

// client connects to a node's address until the test ends. Each call of next does the operation once.
type client func(t *testing.T, addr, operation, queue string) (next func())

// rows has the client for each row of the manual's table.
var rows = map[string]client{
	"Go":     goClient,
	"Python": python,
	"Python, without `consume`": func(t *testing.T, addr, operation, queue string) func() {
		if operation == worker {
			operation = "receive"
		}
		return python(t, addr, operation, queue)
	},
	"Our JMS factory":             layer(""),
	"Our JMS factory, prefetch 0": layer("?jms.prefetchPolicy.all=0"),
	"Qpid JMS":                    java(clients.Qpid, "", ""),
	"Qpid JMS, prefetch 0":        java(clients.Qpid, "", "?jms.prefetchPolicy.all=0"),
	"Artemis":                     java(clients.NewestArtemis, "", ""),
	"Artemis, window 0":           java(clients.NewestArtemis, "", "?consumerWindowSize=0"),
	"ActiveMQ":                    java(clients.NewestActiveMQ, "", ""),
	"ActiveMQ, prefetch 0":        java(clients.NewestActiveMQ, "", "?jms.prefetchPolicy.all=0"),
	"HornetQ":                     java(clients.NewestHornetQ, "", ""),
	"Open MQ":                     java(clients.NewestOpenMQ, "mqtcp://", "/jms"),
	"Open MQ, not waiting":        java(clients.NewestOpenMQ, "mqtcp://", "/jms", "-Dimq.noBlockUntilTxnCompletes=true"),
	"STOMP":                       stompClient("1000"),
	"STOMP, prefetch 1":           stompClient("1"),
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](v T, err error) T {
	check(err)
	return v
}

// filledQueue returns the name of a new queue that has more messages than a test consumes.
func filledQueue(t *testing.T, c *cluster.Cluster) string {
	queue := "in." + rand.Text()
	session := must(c.Dial(c.URLs(), nil).OpenSession(t.Context(), nil))
	check(sendBatch(t.Context(), session, must(session.Sender(t.Context(), queue)), 100))
	return queue
}

func goClient(t *testing.T, addr, operation, queue string) func() {
	ctx := t.Context()
	c := must(oncemq.Dial(ctx, "amqp://"+addr, &oncemq.Config{Failover: oncemq.Failover{Silence: time.Hour}}))
	t.Cleanup(func() { check(c.Close(context.Background())) })
	if operation == worker {
		return goWorker(t, c, queue)
	}
	session := must(c.OpenSession(ctx, nil))
	if operation == acknowledge {
		in := must(session.NewReceiver(ctx, queue, nil))
		return func() { check(must(in.Receive(ctx)).Accept(ctx)) }
	}
	out := must(session.Sender(ctx, "out"))
	if operation == send {
		return func() { check(out.Send(ctx, oncemq.NewMessage(nil))) }
	}
	return func() { check(sendBatch(ctx, session, out, batch)) }
}

func sendBatch(ctx context.Context, session *oncemq.Session, to *oncemq.Sender, count int) error {
	return session.InTx(ctx, func(tx *oncemq.Tx) (err error) {
		for range count {
			err = errors.Join(err, tx.Send(ctx, to, oncemq.NewMessage([]byte("x"))))
		}
		return err
	})
}

// goWorker counts a turn from one call of the handler to the next.
func goWorker(t *testing.T, c *oncemq.Client, queue string) func() {
	called, proceed := make(chan struct{}, 2), make(chan struct{}, 1)
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() {
		_ = oncemq.Consume(t.Context(), c, queue, 1, func(ctx context.Context, tx *oncemq.Tx, d *oncemq.Delivery) error {
			called <- struct{}{}
			select {
			case <-proceed:
			case <-t.Context().Done():
			}
			out, err := tx.Session().Sender(ctx, "out")
			if err != nil {
				return err
			}
			return tx.Send(ctx, out, d.Message)
		})
		close(called)
	})
	<-called
	return func() {
		proceed <- struct{}{}
		if _, ok := <-called; !ok {
			t.Fatal("the worker has ended")
		}
	}
}

func program(t *testing.T, cmd *exec.Cmd) func() {
	p := clients.StartCommand(t, cmd)
	p.Expect("ready")
	return func() { p.Ask("", "ready") }
}

func python(t *testing.T, addr, operation, queue string) func() {
	const interpreter = "../../../.cache/proton/bin/python"
	cluster.NeedSetup(t, interpreter)
	cmd := exec.Command(interpreter, "-B", "repeat.py", "amqp://"+addr, operation, queue)
	cmd.Env, cmd.SysProcAttr = append(os.Environ(), "PYTHONPATH=../../../python"), &syscall.SysProcAttr{
		Pdeathsig: syscall.SIGKILL,
	}
	return program(t, cmd)
}

// java returns a stock JMS client, which gets the node's address between prefix and suffix.
func java(name, prefix, suffix string, jvmOptions ...string) client {
	return func(t *testing.T, addr, operation, queue string) func() {
		args := append(jvmOptions[:len(jvmOptions):len(jvmOptions)], "Repeat", prefix+addr+suffix, operation, queue)
		return program(t, clients.Command(t, name, args...))
	}
}

func layer(query string) client {
	qpid := java(clients.Qpid, "failover:(amqp://", ")"+query, "-Dfactory=io.github.oncemq.jms.OncemqConnectionFactory")
	return func(t *testing.T, addr, operation, queue string) func() {
		t.Setenv("CLASSPATH", "../../../jms/jakarta/target/oncemq-jms.jar")
		return qpid(t, addr, operation, queue)
	}
}

// stompClient asks for a receipt only where it must know the result.
func stompClient(prefetch string) client {
	return func(t *testing.T, addr, operation, queue string) func() {
		c := must(stompconn.Open(must(net.Dial("tcp", addr))))
		t.Cleanup(func() { check(c.Close()) })
		var waiting []string // the ack headers of the messages that have arrived
		read := func() (isReceipt bool) {
			f := must(c.Next())
			if f.Command == "MESSAGE" {
				waiting = append(waiting, f.Get("ack"))
			}
			return f.Command == "RECEIPT"
		}
		sends := batch
		receives := operation == worker || operation == acknowledge
		if receives {
			sends = 1
			c.Put("SUBSCRIBE", nil, "id", "1", "destination", queue, "ack", "client-individual", "prefetch-count", prefetch)
		}
		return func() {
			for receives && len(waiting) == 0 {
				read()
			}
			switch operation {
			case send:
				c.Put("SEND", nil, "destination", "out", "receipt", "r")
			case acknowledge:
				c.Put("ACK", nil, "id", waiting[0], "receipt", "r")
				waiting = waiting[1:]
			default:
				waiting = putTransaction(c, sends, waiting)
			}
			for !read() {
			}
		}
	}
}

// putTransaction queues a transaction that also acknowledges the first waiting message, and returns the others.
func putTransaction(c *stompconn.Conn, sends int, waiting []string) []string {
	c.Put("BEGIN", nil, "transaction", "t")
	if len(waiting) > 0 {
		c.Put("ACK", nil, "id", waiting[0], "transaction", "t")
		waiting = waiting[1:]
	}
	for range sends {
		c.Put("SEND", nil, "destination", "out", "transaction", "t")
	}
	c.Put("COMMIT", nil, "transaction", "t", "receipt", "r")
	return waiting
}

package delivery

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/Azure/go-amqp"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/oncetest"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// depth returns the number of a queue's messages, as soon as the first node answers.
func depth(t *testing.T, c *cluster.Cluster, queue string) (messages int) {
	t.Helper()
	c.Await("the node describes "+queue, func() bool {
		q, _, err := c.Nodes[0].Queue(t.Context(), queue)
		messages = int(q.Depth)
		return err == nil
	})
	return messages
}

// inProcess is an oncetest cluster with assertions, and a context that limits the test.
type inProcess struct {
	testing.TB
	*oncetest.Cluster
	ctx context.Context
}

func startInProcess(t testing.TB, nodes int) *inProcess {
	ctx, cancel := context.WithTimeout(context.Background(), 2*testkit.Patience)
	t.Cleanup(cancel)
	return &inProcess{t, oncetest.New(t, nodes), ctx}
}

func (env *inProcess) ok(err error) { env.Helper(); env.is(err, nil) }

func (env *inProcess) is(err, want error) {
	env.Helper()
	if !errors.Is(err, want) {
		env.Fatalf("error %v, want %v", err, want)
	}
}

func (env *inProcess) await(done <-chan struct{}) {
	select {
	case <-done:
	case <-env.ctx.Done():
		env.Fatal("the fault never happened")
	}
}

func (env *inProcess) killAll() {
	for _, n := range env.Nodes {
		n.Kill()
	}
}

func (env *inProcess) startAll() {
	for _, n := range env.Nodes {
		env.ok(n.Start())
	}
	env.ok(env.WaitReady(env.ctx))
}

func (env *inProcess) wantDepths(in, out int) {
	env.Helper()
	if i, o := must(env.Depth(env.ctx, "in")), must(env.Depth(env.ctx, "out")); i != in || o != out {
		env.Fatalf("in has %d messages and out %d, want %d and %d", i, o, in, out)
	}
}

// mover is a client that moves messages from the queue "in" to the queue "out".
type mover struct {
	*oncemq.Client
	ctx       context.Context
	s         *oncemq.Session
	in        *oncemq.Receiver
	feed, out *oncemq.Sender
	connected chan time.Time // receives the time of each failover
}

func newMover(ctx context.Context, t testing.TB, urls string, mode oncemq.OnFailover, messages int) *mover {
	m := &mover{ctx: ctx, connected: make(chan time.Time, 1000)}
	patient := oncemq.Failover{Silence: testkit.Patience} // so that only the test causes a failover
	m.Client = must(oncemq.Dial(ctx, urls, &oncemq.Config{Failover: patient, OnEvent: func(e oncemq.Event) {
		if c, ok := e.(oncemq.Connected); ok && c.Failover {
			m.connected <- time.Now()
		}
	}}))
	t.Cleanup(func() { _ = m.Close(ctx) })
	m.s = must(m.OpenSession(ctx, &oncemq.SessionOptions{OnFailover: mode}))
	m.in, m.feed, m.out = must(m.s.NewReceiver(ctx, "in", nil)), must(m.s.Sender(ctx, "in")), must(m.s.Sender(ctx, "out"))
	for range messages {
		must(m.feed.SendAsync(ctx, oncemq.NewText("m")))
	}
	return m
}

// move begins a transaction that moves a number of messages. It also returns the last delivery.
func (m *mover) move(messages int) (tx *oncemq.Tx, d *oncemq.Delivery) {
	tx = must(m.s.Begin(m.ctx))
	for range messages {
		d = must(m.in.Receive(m.ctx))
		must(0, errors.Join(tx.Accept(d), tx.Send(m.ctx, m.out, d.Message)))
	}
	return tx, d
}

func TestFailoverRollsBackAnOpenTransaction(t *testing.T) {
	t.Parallel()
	env := startInProcess(t, 3)
	m := newMover(env.ctx, t, env.URLs(), oncemq.Rollback, 1)
	tx, _ := m.move(1)
	var d *oncemq.Delivery
	for _, end := range []func(){
		func() { env.is(tx.Commit(env.ctx), oncemq.ErrRolledBack) },
		func() { env.ok(tx.Rollback(env.ctx)) },
	} {
		env.NodeOf(m.Client).Kill()
		<-m.connected
		end()
		env.startAll()
		env.wantDepths(1, 0)
		if tx, d = m.move(1); !d.Redelivered() {
			t.Error("not redelivered")
		}
	}
	env.ok(tx.Commit(env.ctx))
	env.wantDepths(0, 1)
}

func TestTenThousandOperationsSurviveAFailover(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	env := startInProcess(t, 3)
	m := newMover(env.ctx, t, env.URLs(), oncemq.Resume, 5000)
	tx, _ := m.move(5000)
	env.NodeOf(m.Client).Kill()
	env.ok(tx.Commit(env.ctx))
	env.wantDepths(0, 5000)
}

func TestPrepareWithoutAnAnswerIsResolved(t *testing.T) {
	t.Parallel()
	for _, mode := range []oncemq.OnFailover{oncemq.Resume, oncemq.Rollback} {
		env := startInProcess(t, 1)
		m := newMover(env.ctx, t, env.URLs(), mode, 1)
		tx, _ := m.move(1)
		dropped := env.DropCommitReply()
		env.ok(tx.Prepare(env.ctx, "arrived"))
		env.await(dropped)
		env.is(tx.Rollback(env.ctx), oncemq.ErrTxDone)
		env.wantDepths(1, 0)
		env.ok(m.RollbackPrepared(env.ctx, "arrived"))

		tx, _ = m.move(1)
		env.Nodes[0].Pause()
		short, cancel := context.WithTimeout(env.ctx, 500*time.Millisecond)
		env.is(tx.Prepare(short, "late"), oncemq.ErrOutcomeUnknown)
		cancel()
		env.is(tx.Commit(env.ctx), oncemq.ErrTxDone)
		env.Nodes[0].Resume()
		env.ok(tx.Rollback(env.ctx)) // resolves the unknown outcome first (C10)

		tx, _ = m.move(1)
		env.DropCommit()
		if err := tx.Prepare(env.ctx, "lost"); mode == oncemq.Rollback {
			env.is(err, oncemq.ErrRolledBack)
			env.is(m.CommitPrepared(env.ctx, "lost"), oncemq.ErrExpired)
		} else {
			env.ok(errors.Join(err, m.CommitPrepared(env.ctx, "lost")))
			env.wantDepths(0, 1)
		}
	}
}

// Prepared transactions survive kill -9 of all nodes and of their client, and an operator's decision is
// reported as heuristic (C7, C15).
func TestPreparedTransactionsSurviveKillOfAllNodes(t *testing.T) {
	t.Parallel()
	c, ctx, env := cluster.Start(t, 3), t.Context(), &inProcess{TB: t}
	m := newMover(ctx, t, c.URLs(), oncemq.Resume, 3)
	xids := []oncemq.XID{"\x00\xff", "commit", "rollback"}
	var id oncemq.TxID
	for _, xid := range xids {
		tx, _ := m.move(1)
		env.ok(tx.Send(ctx, m.out, oncemq.NewMessage(make([]byte, 1<<20))))
		env.ok(tx.Prepare(ctx, xid))
		id = tx.ID()
	}
	c.StopAll(syscall.SIGKILL)
	dead, cancel := context.WithCancel(ctx)
	cancel()
	_ = m.Close(dead)
	c.StartAll()
	successor := newMover(ctx, t, c.Cluster.URLs(1), oncemq.Resume, 0)
	var listed []oncemq.XID
	for xid, err := range successor.ListPrepared(ctx) {
		listed = append(listed, must(xid, err))
	}
	var prepared *oncemq.PreparedError
	if _, err := successor.Outcome(ctx, id); !slices.Equal(listed, xids) || !errors.As(err, &prepared) ||
		prepared.XID != "rollback" {
		t.Fatalf("listed %q; outcome: %v", listed, err)
	}
	operator := func(want string, args ...string) {
		t.Helper()
		out, _ := exec.Command(cluster.Binary(t),
			append([]string{"tx", "--admin", c.Nodes[2].Admin}, args...)...).CombinedOutput()
		t.Logf("oncemq tx %s\n%s", strings.Join(args, " "), out)
		if !strings.Contains(string(out), want) {
			t.Fatalf("want %q", want)
		}
	}
	operator("in=1   out=2", "ls")
	operator("undecided", "forget", "hex:00ff")
	operator("was committed", "commit", "hex:00ff")
	operator("stays committed", "rollback", "hex:00ff")
	operator("committed  yes", "ls")
	for range 2 {
		err := successor.RollbackPrepared(ctx, xids[0])
		env.is(err, oncemq.ErrHeuristic)
		if oncemq.OutcomeOf(err) != oncemq.Committed {
			t.Fatal(err)
		}
		env.ok(errors.Join(successor.CommitPrepared(ctx, "commit"), successor.RollbackPrepared(ctx, "rollback")))
	}
	operator("[]", "ls", "--json")
	in, out := depth(t, c, "in"), depth(t, c, "out")
	if got := fmt.Sprint(in, out, must(successor.in.Receive(ctx)).DeliveryCount()); got != "1 4 1" {
		t.Errorf("in, out, and the delivery count of the returned message: %s", got)
	}
}

// go-amqp has no transactions, but it can get a transaction token and ask for the outcomes of other clients
// (C4).
func TestGoAMQPCanAskForOutcomes(t *testing.T) {
	t.Parallel()
	env := startInProcess(t, 3)
	tx, _ := newMover(env.ctx, t, env.URLs(), oncemq.Resume, 1).move(1)
	env.ok(tx.Commit(env.ctx))
	conn := must(amqp.Dial(env.ctx, "amqp://"+env.Nodes[2].Addr, &amqp.ConnOptions{SASLType: amqp.SASLTypeAnonymous()}))
	defer func() { _ = conn.Close() }()
	s := must(conn.NewSession(env.ctx, nil))
	questions, replies := must(s.NewSender(env.ctx, "$oncemq.outcome", nil)),
		must(s.NewReceiver(env.ctx, "", &amqp.ReceiverOptions{DynamicAddress: true, Credit: 10}))
	ask := func(key string, value any) *amqp.Message {
		env.ok(questions.Send(env.ctx, &amqp.Message{
			Properties:            &amqp.MessageProperties{ReplyTo: new(replies.Address())},
			ApplicationProperties: map[string]any{key: value},
		}, nil))
		return must(replies.Receive(env.ctx, nil))
	}
	for id, want := range map[string]string{
		tx.ID().String(): "committed",
		fmt.Sprint(ask("token", true).Value, "/1"): "rolled-back",
	} {
		if got := ask("tx", id).ApplicationProperties; got["outcome"] != want {
			t.Errorf("%s: %v, want %s", id, got, want)
		}
	}
}

func median(all []time.Duration) float64 {
	slices.Sort(all)
	return all[len(all)/2].Seconds()
}

// BenchmarkCommitAgainstSend alternates a plain send with a transaction of one receive and one send, on three
// processes, and reports the ratio of their median times.
func BenchmarkCommitAgainstSend(b *testing.B) {
	m := newMover(b.Context(), b, cluster.Start(b, 3).URLs(), oncemq.Resume, 10)
	var sends, commits []time.Duration
	for b.Loop() {
		began := time.Now()
		must(0, m.feed.Send(m.ctx, oncemq.NewMessage(make([]byte, 1024))))
		sent := time.Now()
		tx, _ := m.move(1)
		must(0, tx.Commit(m.ctx))
		sends, commits = append(sends, sent.Sub(began)), append(commits, time.Since(sent))
	}
	b.ReportMetric(median(commits)/median(sends), "p50/send")
}

// BenchmarkResume measures the time from a reconnect until one of 1,000 reserved deliveries is settled.
func BenchmarkResume(b *testing.B) {
	env := startInProcess(b, 3)
	m := newMover(env.ctx, b, env.URLs(), oncemq.Resume, 1000)
	for range 999 {
		must(m.in.Receive(env.ctx))
	}
	var took []time.Duration
	for b.Loop() {
		last := must(m.in.Receive(env.ctx))
		env.CutConnections()
		open := <-m.connected
		env.ok(last.Release(env.ctx))
		took = append(took, time.Since(open))
	}
	b.ReportMetric(1000*median(took), "ms-p50")
}

package kubernetes

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"sync"
	"time"

	"github.com/oncemq/oncemq"
)

const (
	// commitLimit applies wherever the fault itself leaves a majority.
	commitLimit = 2 * time.Second
	// commitEvery paces each worker.
	commitEvery = 25 * time.Millisecond
)

// load is a set of workers that commit transactions during a scenario.
type load struct {
	r       *release
	workers []*worker
	stop    func()
}

// A worker has its own connection and two queues. Its transaction n consumes the order n-1, and sends the order n and
// the receipt n. A lost, repeated or partial transaction therefore shows in one of the queues.
type worker struct {
	client           *oncemq.Client
	session          *oncemq.Session
	orders           *oncemq.Receiver
	next, receipts   *oncemq.Sender
	name             string
	commits, retries int
	// longest is the longest time from the start of a transaction to its commit, with all failovers and retries.
	longest   time.Duration
	longestAt time.Time
	err       error
}

// startLoad connects as the notes of a generated installation describe: one worker through the Service, and one to
// each of the first three pods, so that every restart moves a client.
func (r *release) startLoad() *load {
	r.Helper()
	service := "mq." + r.namespace + ".svc"
	return r.startLoadWith(r.field("configmap/mq-ca", `.data.ca\.crt`), r.secret("mq-admin", "password"),
		service, r.host(0)+","+service, r.host(1)+","+service, r.host(2)+","+service)
}

func (r *release) host(pod int) string { return fmt.Sprintf("mq-%d.mq-nodes.%s.svc", pod, r.namespace) }

func trusting(ca string) *tls.Config {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(ca))
	return &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS13}
}

// startLoadWith starts a worker for each list of hosts. Each has committed once when it returns.
func (r *release) startLoadWith(ca, password string, hosts ...string) *load {
	r.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	l := &load{r: r, stop: func() { cancel(); running.Wait() }}
	r.Cleanup(func() {
		l.stop()
		for _, w := range l.workers {
			_ = w.client.Close(ctx) // the cluster may be gone already
		}
	})
	for i, list := range hosts {
		setup, done := context.WithTimeout(ctx, time.Minute)
		w := &worker{name: strconv.Itoa(i)}
		var err error
		w.client, err = oncemq.Dial(setup, "amqps://"+list, &oncemq.Config{
			TLS: trusting(ca), Credentials: oncemq.Credentials{User: "admin", Password: password},
			Logger: slog.New(slog.DiscardHandler),
		})
		if err == nil {
			l.workers = append(l.workers, w)
			err = w.open(setup)
		}
		done()
		r.check(err)
		running.Go(func() { w.run(ctx) })
	}
	return l
}

func (w *worker) open(ctx context.Context) (err error) {
	if w.session, err = w.client.OpenSession(ctx, nil); err != nil {
		return err
	}
	if w.next, err = w.session.NewSender(ctx, "orders."+w.name, nil); err != nil {
		return err
	}
	if w.receipts, err = w.session.NewSender(ctx, "receipts."+w.name, nil); err != nil {
		return err
	}
	if w.orders, err = w.session.NewReceiver(ctx, "orders."+w.name, nil); err != nil {
		return err
	}
	if err := w.next.Send(ctx, numbered(0)); err != nil {
		return err
	}
	return w.commitNext()
}

func numbered(n int) *oncemq.Message { return oncemq.NewMessage([]byte(strconv.Itoa(n))) }

// run lets the last transaction finish after ctx has ended, so that its outcome is known.
func (w *worker) run(ctx context.Context) {
	for tick := time.Tick(commitEvery); w.err == nil; {
		select {
		case <-tick:
			w.err = w.commitNext()
		case <-ctx.Done():
			return
		}
	}
}

// commitNext repeats the next transaction until it commits.
func (w *worker) commitNext() error {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	began := time.Now()
	err := w.transact(ctx)
	for errors.Is(err, oncemq.ErrRolledBack) || errors.Is(err, oncemq.ErrDeliveryLost) {
		w.retries++
		err = w.transact(ctx)
	}
	if err != nil {
		return fmt.Errorf("transaction %d: %w", w.commits+1, err)
	}
	w.commits++
	if took := time.Since(began); took > w.longest {
		w.longest, w.longestAt = took, began
	}
	return nil
}

func (w *worker) transact(ctx context.Context) error {
	order, err := w.orders.Receive(ctx)
	if err != nil {
		return err
	}
	if got := string(order.Message.Data); got != strconv.Itoa(w.commits) {
		return fmt.Errorf("received the order %s; want %d", got, w.commits)
	}
	return w.session.InTx(ctx, func(tx *oncemq.Tx) error {
		return errors.Join(tx.Accept(order),
			tx.Send(ctx, w.next, numbered(w.commits+1)), tx.Send(ctx, w.receipts, numbered(w.commits+1)))
	})
}

// verify commits once more, and checks that the queues then hold every receipt once and in order, and one order.
func (w *worker) verify(ctx context.Context) error {
	if w.err != nil {
		return w.err
	}
	if err := w.commitNext(); err != nil {
		return err
	}
	receipts, err := w.session.NewReceiver(ctx, "receipts."+w.name, &oncemq.ReceiverOptions{Browse: true})
	if err != nil {
		return err
	}
	return errors.Join(wantRange(ctx, receipts, 1, w.commits), wantRange(ctx, w.orders, w.commits, w.commits))
}

// wantRange checks that a queue holds exactly the messages from first to last.
func wantRange(ctx context.Context, queue *oncemq.Receiver, first, last int) error {
	for n := first; ; n++ {
		d, err := queue.ReceiveNoWait(ctx)
		switch {
		case errors.Is(err, oncemq.ErrNoMessage) && n == last+1:
			return nil
		case err != nil:
			return fmt.Errorf("%s: message %d of %d: %w", queue.Address(), n, last, err)
		case string(d.Message.Data) != strconv.Itoa(n) || n > last:
			return fmt.Errorf("%s has the message %s in place %d of %d", queue.Address(), d.Message.Data, n, last)
		}
	}
}

// finish stops the load, and checks that nothing was lost or duplicated and that no commit took longer than limit.
func (l *load) finish(limit time.Duration) {
	l.r.Helper()
	l.stop()
	ctx, cancel := context.WithTimeout(context.Background(), stepTimeout)
	defer cancel()
	commits, retries, slowest := 0, 0, l.workers[0]
	for _, w := range l.workers {
		if err := w.verify(ctx); err != nil {
			l.r.Fatalf("worker %s: %v", w.name, err)
		}
		commits, retries = commits+w.commits, retries+w.retries
		if w.longest > slowest.longest {
			slowest = w
		}
	}
	l.r.Logf("%d commits, %d rolled back and repeated, none lost or duplicated; the longest took %v",
		commits, retries, slowest.longest.Round(time.Millisecond))
	if slowest.longest > limit {
		l.r.Errorf("a commit of worker %s that began at %s took longer than %v",
			slowest.name, slowest.longestAt.Format(time.StampMilli), limit)
	}
}

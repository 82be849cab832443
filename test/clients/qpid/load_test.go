package qpid

import (
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/oncemq/oncemq/test/harness/cluster"
)

// load is the steady work of two JMS programs. The first sends numbers to "in", one per transaction, and the
// second moves them to "out". The first also sends numbers to "plain" without a transaction, and the second
// receives them.
type load struct {
	t        *testing.T
	from, to *remote
	stop     atomic.Bool
	wg       sync.WaitGroup

	sent, moved, plainSent, plainReceived atomic.Int64 // the completed steps of each loop
	rolledBack                            atomic.Int64 // transactions
}

// startLoad connects the two programs to the given nodes, and starts their loops.
func startLoad(t *testing.T, broker *cluster.Cluster, first, second *cluster.Node) *load {
	t.Helper()
	l := &load{t: t, from: connected(t, proxyURI(broker, first)), to: connected(t, proxyURI(broker, second))}
	for _, r := range []*remote{l.from, l.to} {
		r.do("tx", "session", "transacted")
		r.do("plain", "session", "auto")
	}
	l.wg.Go(func() { l.loop(&l.sent, l.send) })
	l.wg.Go(func() { l.loop(&l.plainSent, l.sendPlain) })
	l.wg.Go(func() { l.loop(&l.moved, l.move) })
	l.wg.Go(func() { l.loop(&l.plainReceived, l.receivePlain) })
	t.Cleanup(func() {
		l.stop.Store(true)
		l.wg.Wait()
	})
	return l
}

// loop calls do until the load is stopped or do fails. It counts the calls that made progress.
func (l *load) loop(count *atomic.Int64, do func() (progressed, ok bool)) {
	for !l.stop.Load() {
		progressed, ok := do()
		if !ok {
			l.stop.Store(true)
			return
		}
		if progressed {
			count.Add(1)
		}
	}
}

// call makes a call, and reports whether it succeeded. Any exception fails the test.
func (l *load) call(r *remote, session string, words ...any) ([]string, bool) {
	c := r.start(session, words...)
	<-c.done
	if c.class != "" {
		l.t.Errorf("%s: %s", c.line, c.message)
	}
	return c.words, c.class == ""
}

// commit names the open transaction and commits it. A rollback is allowed, but it must be the true outcome,
// because a node that stops gracefully answers first.
func (l *load) commit(r *remote, operations int) (committed, ok bool) {
	name, ok := l.call(r, "tx", "next")
	if !ok {
		return false, false
	}
	if _, ok := l.call(r, "tx", "send", "$oncemq.tx", fmt.Sprintf("%s/%d", name[0], operations)); !ok {
		return false, false
	}
	c := r.start("tx", "commit")
	<-c.done
	if c.class == "" {
		return true, true
	}
	if c.class != "TransactionRolledBackException" {
		l.t.Errorf("%s: %s", c.line, c.message)
		return false, false
	}
	l.rolledBack.Add(1)
	outcome, ok := l.call(r, "tx", "outcome", name[0])
	if ok && outcome[0] != "rolled-back" {
		l.t.Errorf("a commit was %s, but the program was told %s", outcome[0], c.message)
	}
	return false, ok
}

func (l *load) send() (progressed, ok bool) {
	if _, ok := l.call(l.from, "tx", "send", "in", l.sent.Load()); !ok {
		return false, false
	}
	return l.commit(l.from, 1)
}

func (l *load) move() (progressed, ok bool) {
	m, ok := l.call(l.to, "tx", "receive", "in", 1000)
	if !ok || len(m) == 0 {
		return false, ok
	}
	if _, ok := l.call(l.to, "tx", "send", "out", m[0]); !ok {
		return false, false
	}
	return l.commit(l.to, 2)
}

func (l *load) sendPlain() (progressed, ok bool) {
	_, ok = l.call(l.from, "plain", "send", "plain", l.plainSent.Load())
	return ok, ok
}

func (l *load) receivePlain() (progressed, ok bool) {
	m, ok := l.call(l.to, "plain", "receive", "plain", 1000)
	return len(m) > 0, ok
}

// awaitProgress waits until each of the four loops has made that many more steps.
func (l *load) awaitProgress(broker *cluster.Cluster, times int64) {
	l.t.Helper()
	for _, n := range []*atomic.Int64{&l.sent, &l.moved, &l.plainSent, &l.plainReceived} {
		want := n.Load() + times
		broker.Await("the load makes progress", func() bool { return n.Load() >= want || l.stop.Load() })
	}
	if l.stop.Load() {
		l.t.FailNow() // the loop has reported its error
	}
}

// check stops the load. Each committed number must be stored once and in order, and both programs must be
// intact.
func (l *load) check() {
	l.t.Helper()
	l.stop.Store(true)
	l.wg.Wait()
	sent, moved := l.sent.Load(), l.moved.Load()
	for number := range sent {
		from, text := "out", strconv.FormatInt(number, 10)
		if number >= moved {
			from = "in"
		}
		if m := l.to.do("tx", "receive", from, waitTimeout.Milliseconds()/2); len(m) == 0 || m[0] != text {
			l.t.Fatalf("got %q of %s, want %s; %d were committed, %d moved", m, from, text, sent, moved)
		}
	}
	for _, queue := range []string{"in", "out"} {
		l.to.receivesNothing("tx", queue)
	}
	l.t.Logf("%d committed, %d moved, %d sent and %d received without transactions, %d rolled back", sent, moved,
		l.plainSent.Load(), l.plainReceived.Load(), l.rolledBack.Load())
	l.from.closeIntact()
	l.to.closeIntact()
}

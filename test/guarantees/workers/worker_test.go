package workers

import (
	"fmt"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// worker is the test's side of one run of a driver. It reads the driver's lines only while the scenario waits.
type worker struct {
	*process
	r *run

	attempts   map[string]*attempt
	waiting    []*attempt // handlers that have had no step yet
	errors     []string
	late       string // the answer to the command "late"
	connected  string // the answer to the command "connected"
	subscribed int    // how often it has said so
	result     string // the error at which the worker stopped by itself

	stopping, stopped, exited, signalled bool
}

// attempt is one call of a handler.
type attempt struct {
	*record
	w           *worker
	id          string
	failures    int // the delivery count
	redelivered bool
	ponged      bool
}

// start starts a worker on the input queue. Each setting is name=value, and replaces an earlier one.
func (r *run) start(settings ...string) *worker {
	own := []string{"from=" + r.in, "workers=1"}
	if r.client.redelivers {
		own = append(own, fmt.Sprint("max-failures=", r.failureLimit))
	}
	return r.launch("consume", append(own, settings...))
}

// launch gives an idle driver a command that opens a client.
func (r *run) launch(command string, settings []string) *worker {
	w := &worker{process: r.drivers.take(), r: r, attempts: map[string]*attempt{}}
	all := []string{"nodes=" + strings.Join(r.site.addrs(r.client), ",")}
	if r.site.traps == nil { // a busy machine must not cause a failover that the scenario does not expect
		all = append(all, fmt.Sprint("silence=", testkit.Patience.Milliseconds()))
	}
	w.say(command, strings.Join(append(all, settings...), " "))
	r.worker = w
	r.Cleanup(func() {
		if r.Failed() {
			r.Logf("the driver's errors:\n%s", tail(string(must(os.ReadFile(w.stderr)))))
		}
		if !w.stopped {
			w.kill()
		}
	})
	return w
}

// await reads the driver's lines until done returns true.
func (w *worker) await(what string, done func() bool) {
	w.r.Helper()
	timeout, poll := time.After(testkit.Patience), time.Tick(25*time.Millisecond)
	for !done() {
		if w.stopped || w.exited {
			w.r.Fatalf("the worker ended (%q) while the test waited until %s", w.result, what)
		}
		select {
		case line, open := <-w.lines:
			w.exited = !open
			w.read(line)
		case <-poll:
		case <-timeout:
			w.r.Fatalf("timed out waiting until %s; the input is %+v", what, w.r.queue(w.r.in))
		}
	}
}

func (w *worker) read(line string) {
	w.r.transcript.WriteString("< " + line + "\n")
	event, rest, _ := strings.Cut(line, " ")
	switch event {
	case "handling":
		a := &attempt{w: w, record: w.r.ledger.newRecord()}
		_, err := fmt.Sscan(rest, &a.id, &a.order, &a.failures, &a.redelivered)
		w.r.check(err)
		w.attempts[a.id] = a
		w.waiting = append(w.waiting, a)
	case "outcome":
		id, outcome, _ := strings.Cut(rest, " ")
		if outcome == rolledBack && w.r.doubtsRollbacks() {
			outcome = unknown
		}
		w.attempts[id].outcomes = append(w.attempts[id].outcomes, outcome)
	case "pong":
		w.attempts[rest].ponged = true
	case "error":
		w.errors = append(w.errors, rest)
	case "late":
		w.late = rest
	case "connected":
		w.connected = rest
	case "subscribed":
		w.subscribed++
	case "stopping":
		w.stopping = len(w.attempts) > 0 // an earlier one can be meant for the previous worker of this process
	case "stopped":
		w.stopped = true
		w.result = rest
	}
}

// take returns the next call of the handler.
func (w *worker) take() *attempt {
	w.r.Helper()
	w.await("the handler is called", func() bool { return len(w.waiting) > 0 })
	a := w.waiting[0]
	w.waiting = w.waiting[1:]
	return a
}

// next is take for a call that must have the given order.
func (w *worker) next(order int) *attempt {
	w.r.Helper()
	a := w.take()
	if a.order != order {
		w.r.Fatalf("the handler got order %d, want %d; dead letters: %v", a.order, order, w.r.bodies("DLQ."+w.r.in))
	}
	return a
}

// serve lets every handler succeed until done returns true.
func (w *worker) serve(what string, done func() bool) {
	w.r.Helper()
	w.await(what, func() bool {
		for len(w.waiting) > 0 {
			w.take().succeed()
		}
		return done()
	})
}

// drain serves until the input has only the orders that are meant to stay.
func (w *worker) drain() {
	w.r.Helper()
	w.serve("the orders are consumed", func() bool { return len(w.lines) == 0 && w.r.hasDepth(w.r.in, w.r.staying) })
}

// awaitError waits until the worker has reported an error that matches the pattern.
func (w *worker) awaitError(pattern string) {
	w.r.Helper()
	matches := regexp.MustCompile(pattern).MatchString
	w.await("the worker reports "+pattern, func() bool { return slices.ContainsFunc(w.errors, matches) })
}

// awaitOwnReport waits for the error that this client promises to report in this scenario, if there is one.
func (w *worker) awaitOwnReport() {
	w.r.Helper()
	if pattern, ok := w.r.client.reports[path.Base(w.r.Name())]; ok {
		w.awaitError(pattern)
	}
}

func (w *worker) signal(sig syscall.Signal) {
	w.signalled = true
	w.r.check(w.cmd.Process.Signal(sig))
}

func (w *worker) awaitStopping() {
	w.r.Helper()
	w.await("the worker begins to stop", func() bool { return w.stopping })
}

func (w *worker) awaitExit() {
	w.r.Helper()
	w.await("the process exits", func() bool { return w.exited })
}

// awaitEnd serves until the worker has stopped, and returns its error.
func (w *worker) awaitEnd() string {
	w.r.Helper()
	w.serve("the worker stops", func() bool { return w.stopped })
	for _, a := range w.attempts {
		a.mustKnow = w.r.client.ours && !a.mayStayUnknown
	}
	if w.signalled {
		w.kill()
	} else {
		w.r.drivers.idle <- w.process
	}
	return w.result
}

// stop stops the worker, which must end without an error.
func (w *worker) stop() {
	w.r.Helper()
	if !w.stopping {
		w.say("stop")
	}
	if result := w.awaitEnd(); result != "" {
		w.r.Errorf("the worker stopped with %s", result)
	}
}

// wantRefusal checks that the worker stops by itself, with an error that matches the pattern.
func (w *worker) wantRefusal(pattern string) {
	w.r.Helper()
	if result := w.awaitEnd(); !regexp.MustCompile(pattern).MatchString(result) {
		w.r.Errorf("the worker stopped with %q, want %s", result, pattern)
	}
}

// do gives the handler its next step, without waiting for it.
func (a *attempt) do(step ...any) *attempt {
	words := append([]any{a.id}, step...)
	a.w.r.transcript.WriteString("> " + fmt.Sprintln(words...))
	a.w.say(words...)
	return a
}

// send makes the handler send a receipt, which shows afterwards whether its transaction was committed.
func (a *attempt) send() *attempt { return a.do("send", a.w.r.out, a.newReceipt()) }

func (a *attempt) succeed() { a.send().do("return") }

// fail ends the handler with a step after which its transaction must not be committed.
func (a *attempt) fail(step ...any) {
	a.failed = true
	a.send().do(step...)
}

// sync waits until the handler has performed its steps so far.
func (a *attempt) sync() *attempt {
	a.w.r.Helper()
	a.ponged = false
	a.do("ping")
	a.w.await("the handler has performed its steps", func() bool { return a.ponged })
	return a
}

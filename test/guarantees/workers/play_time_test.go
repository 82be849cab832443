package workers

import (
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// pass returns when the broker's clock has advanced by that many milliseconds, so that its earlier timers have fired.
func (r *run) pass(millis int) {
	r.Helper()
	clock := r.in + "_clock"
	sender, err := r.session.Sender(r.Context(), clock)
	r.check(err)
	r.check(sender.Send(r.Context(), &oncemq.Message{DeliveryDelay: time.Duration(millis) * time.Millisecond}))
	receiver, err := r.session.NewReceiver(r.Context(), clock, nil)
	r.check(err)
	_, err = receiver.Receive(r.Context())
	r.check(err)
}

func endsGrace(r *run) {
	r.shuffled = true
	r.order(6)
	w := r.start("workers=2", "prefetch=3", "grace=-1")
	w.take().fail("await-cancel")
	w.take().fail("await-cancel")
	w.stop()
	w.awaitError("grace is over")
	r.wantDepth(r.in, 6)
}

func timesOut(r *run) {
	r.order(2)
	w := r.start("handler-timeout=50")
	w.next(1).do("await-cancel")
	r.awaitDeadLetter("max-failures", "did not finish within")
	deaf := w.next(2)
	r.awaitDeadLetter("max-failures", "still running")
	deaf.do("return")
	w.stop() // on a busy machine, no handler can keep to this time-out
}

// loseMessage returns a running handler whose message the settle-timeout has taken back.
func (r *run) loseMessage() *attempt {
	r.Helper()
	r.order(1)
	a := r.start().next(1).send().sync()
	r.policy(r.in, settings{"max-failures": 1, "settle-timeout": 1000})
	r.awaitDeadLetter("max-failures", "")
	r.maxFailures(1)
	return a
}

func outlastsSettleTimeout(r *run) {
	r.loseMessage().fail("return")
	r.worker.awaitError("settle-timeout")
	r.worker.await("the node logs the detach", func() bool {
		return r.site.Nodes[0].CountInLog("event=connection.detached address="+r.in+" ") > 0
	})
}

func reportsLostMessage(r *run) {
	a := r.loseMessage()
	if r.client.has(reattachment) {
		a.w.awaitError("settle-timeout")
		a.fail("return")
		return
	}
	a.fail("return")
	a.w.awaitError("settle-timeout")
	a.w.say("stop")
	a.w.awaitEnd() // it may have failed by now, because its consumer is closed
}

func worksFor(millis int) func(*run) {
	return func(r *run) {
		r.order(2)
		w := r.start()
		a := w.next(1).send().sync()
		r.pass(millis)
		a.succeed()
		w.next(2).succeed()
		w.wantNoErrors()
	}
}

// worksSlowly has a backlog that is larger than the sockets' buffers. In a nightly run it lasts for longer than the
// node's default time-outs.
func worksSlowly(r *run) {
	r.orderLike(testkit.ByNight(100, 500), oncemq.Message{}, 64<<10)
	w := r.start("prefetch=1000")
	w.next(1).send().do("block", testkit.ByNight(16_000, 7000)).succeed()
	for order := 2; order <= testkit.ByNight(2, 70); order++ {
		w.next(order).do("block", 1000).succeed()
	}
	w.drain()
	w.wantNoErrors()
}

func (w *worker) wantNoErrors() {
	w.r.Helper()
	if len(w.errors) > 0 {
		w.r.Errorf("the worker reported %q", w.errors)
	}
}

package workers

import (
	"net/http"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

func selects(r *run) {
	r.orderLike(2, oncemq.Message{Priority: 9}, 0)
	r.staying = 2
	r.order(1)
	r.start("selector=JMSPriority<9").next(3).succeed()
}

// subscribe makes the input a topic, and leaves three orders in a durable subscription. It returns the setting that
// names the subscription.
func (r *run) subscribe() string {
	subscription := "subscription=" + r.in
	r.cli("topic", "create", r.in)
	w := r.start(subscription)
	r.awaitConsumers(1)
	w.stop()
	r.order(3)
	return subscription
}

func keepsSubscription(r *run) { r.start(r.subscribe()) }

func readsDeclaredSubscription(r *run) {
	r.shuffled = true
	r.cli("topic", "create", r.in)
	r.cli("sub", "create", r.in, r.in, "--user", "ANONYMOUS", "--selector", "JMSPriority<9")
	from := "from=topic://" + r.in + "::" + r.in
	sendUnwanted := func() {
		sender, err := r.session.Sender(r.Context(), r.in)
		r.check(err)
		r.check(sender.Send(r.Context(), &oncemq.Message{Value: "0", Priority: 9}))
	}
	w := r.start(from, "workers=2")
	r.awaitConsumers(2)
	sendUnwanted()
	r.order(1)
	w.next(1).succeed()
	w.drain()
	w.stop()

	sendUnwanted()
	r.order(1)
	r.start(from, "workers=2").next(2).succeed()
}

func usesNameOnSecondTopic(r *run) {
	subscription := r.subscribe()
	second := r.in + "_second"
	r.cli("topic", "create", second)
	w := r.start(subscription, "from="+second)
	w.await("the worker attaches or is refused", func() bool {
		return w.stopped || r.queue(second).Consumers > 0
	})
	if w.stopped {
		w.wantRefusal("subscription")
	} else {
		w.stop()
	}
	r.start(subscription)
}

func stopsAtBadSource(r *run) {
	r.order(1)
	missing := r.in + "_missing"
	r.policy(missing, settings{"auto-create": false})
	r.start("from="+missing, "workers=3").wantRefusal(missing)
	r.start("selector=a=").wantRefusal("(?i)selector")
}

const (
	password = "a-long-password"
	login    = "user=shop password=" + password
)

func (r *run) cli(args ...string) { cluster.CLI(r, r.site.Nodes[0].Admin, password+"\n", args...) }

func (r *run) addUser() { r.cli("user", "add", "shop", "--openmq-digest", "--password-file", "-") }

// grant gives the user access to these addresses only.
func (r *run) grant(addresses ...string) {
	access := adminapi.Access{Grants: map[string][]string{}}
	for _, address := range addresses {
		access.Grants[address] = []string{"consume", "send", "create"}
	}
	r.call(http.MethodPut, "users/shop/access", access)
}

const forbidden = "(?i)unauthorized|security|permission|may not"

func stopsAtBadLogin(r *run) {
	r.order(1)
	r.addUser()
	r.start(login, "password=wrong").wantRefusal("(?i)password|login|credentials|security|authenticat")
	r.start(login).wantRefusal(forbidden)
	r.grant(r.in, r.out)
	r.start(login)
}

// startBlameless starts a worker for a scenario whose errors are not the fault of any order. They must count
// no failure, unless the client leaves that to its program.
func (r *run) startBlameless(settings ...string) *worker {
	if !r.client.has(excuses) {
		r.maxFailures(0)
	}
	r.order(1)
	if r.client.ours { // after a refused commit, a stock client goes on with the messages in its buffer
		r.order(4)
	}
	return r.start(append([]string{"prefetch=10"}, settings...)...)
}

// outlast checks that the first order is tried again and again, and that the worker reports why. It then calls repair.
func (w *worker) outlast(pattern string, repair func()) {
	w.r.Helper()
	for range 3 {
		w.next(1).fail("return")
	}
	a := w.next(1)
	w.awaitError(pattern)
	repair()
	a.succeed()
}

func outlastsMissingTarget(r *run) {
	r.policy(r.out, settings{"auto-create": false})
	r.startBlameless().outlast(r.out, func() { r.cli("queue", "create", r.out) })
}

func outlastsForbiddenTarget(r *run) {
	r.addUser()
	r.grant(r.in, r.out)
	settings := []string{login}
	if r.client == qpidClient {
		settings = append(settings, "prefetch=0") // revoking causes a failover
	}
	w := r.startBlameless(settings...)
	a := w.next(1).send().sync()
	r.grant(r.in)
	a.fail("return")
	w.outlast(forbidden, func() { r.grant(r.in, r.out) })
}

// fillTarget fills the output with one receipt, of a call that no order belongs to. It returns the repair.
func (r *run) fillTarget(whenFull string) func() {
	r.policy(r.out, settings{"max-messages": 1, "when-full": whenFull})
	sender, err := r.session.Sender(r.Context(), r.out)
	r.check(err)
	r.check(sender.Send(r.Context(), oncemq.NewText(r.ledger.newRecord().newReceipt())))
	return func() { r.call(http.MethodDelete, "policies/"+r.out, nil) }
}

func outlastsFullTarget(r *run) {
	repair := r.fillTarget("refuse")
	r.startBlameless().outlast("(?i)resource.limit|is full|C4109", repair) // Open MQ has only its own text
}

func waitsForSpace(r *run) {
	repair := r.fillTarget("hold")
	w := r.startBlameless()
	w.next(1).succeed()
	r.pass(1500)
	w.awaitOwnReport()
	repair()
}

func outlastsDeletedTarget(r *run) {
	r.cli("queue", "create", r.out)
	a := r.startBlameless().next(1).send().sync()
	r.cli("queue", "rm", r.out, "--yes")
	a.do("return")
	a.w.awaitOwnReport()
}

func outlastsDeletedSource(r *run) {
	r.order(1)
	w := r.start()
	a := w.next(1)
	r.cli("queue", "rm", r.in, "--yes")
	r.ledger.orders = nil // deleted with their queue
	a.fail("return")
	w.awaitError("deleted")
	r.awaitConsumers(1)
}

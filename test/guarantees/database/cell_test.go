package database

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// running is a worker with its driver.
type running struct {
	command
	driver *driver
}

// cell is one scenario in one way. Its name is that of its inbox and its account, and starts those of its addresses.
type cell struct {
	*broker
	t      *testing.T
	way    way
	site   *site
	driver *driver
	name   string

	table       string    // the inbox's, or empty for the default
	outbox      string    // the outbox's table, or empty for the default
	tenantDB    *database // another database with bookings, or nil
	noPrimary   string    // see command
	limits      string    // see command
	concurrency int
	policies    []string
	workers     []running
	owed        map[int]int // by payment, how often it must be booked
	deadLetters int
	workerEnded bool // with an error
	waited      bool // a payment could not be booked before a restart
	repeats     int  // further bookings of the first payment, which the manual warns of
	mayDie      bool // the first payment may be a dead letter instead, with at most one booking
}

func newCell(t *testing.T, b *broker, s *site, d *driver, w way) *cell {
	own := *b // a session has at most 256 links
	own.session = must(b.client.OpenSession(b.ctx, nil))
	t.Cleanup(func() { check(own.session.Close(b.ctx)) })
	c := &cell{broker: &own, t: t, way: w, site: s, driver: d, name: newName(), concurrency: 1}
	c.owed = map[int]int{}
	c.limitFailures(3)
	t.Cleanup(c.stop)
	return c
}

// setPolicy sets a policy until the cell ends, because the whole table has more cells than a broker has policies.
func (c *cell) setPolicy(pattern string, settings map[string]any) {
	c.broker.setPolicy(pattern, settings)
	if slices.Contains(c.policies, pattern) {
		return
	}
	c.policies = append(c.policies, pattern)
	c.t.Cleanup(func() {
		check(adminapi.Call(c.ctx, c.Nodes[0].Admin, http.MethodDelete, "/api/v1/policies/"+pattern, nil, nil))
	})
}

func (c *cell) limitFailures(limit int) {
	settings := map[string]any{"max-failures": limit, "dead-letter-address": "DLQ." + c.name}
	c.setPolicy(url.PathEscape(c.name+".#"), settings)
}

// start starts a worker. Its queue or subscription exists when start returns.
func (c *cell) start(from, subscription string) {
	options := &oncemq.ReceiverOptions{}
	if subscription != "" {
		subscription = c.name + "-" + subscription
		options.Subscription = &oncemq.Subscription{Name: subscription, Durable: true, Shared: true, Global: true}
	}
	if !c.site.known(from + subscription) {
		check(must(c.session.NewReceiver(c.ctx, from, options)).Close(c.ctx))
	}
	w := command{
		Worker: newName(), Library: c.way.library, Database: c.way.database, DSN: c.site.dsn(c.way),
		Nodes: c.URLs(), From: from, Subscription: subscription, Inbox: c.name, Concurrency: c.concurrency,
		CreateTable: c.site.bare, Table: c.table, Outbox: c.outbox, Victim: c.driver.isVictim,
		NoPrimary: c.noPrimary, Limits: c.limits,
	}
	c.driver.start(w)
	c.workers = append(c.workers, running{w, c.driver})
}

// stop stops the workers, and waits for them.
func (c *cell) stop() {
	for _, w := range c.workers {
		if err := c.stopWorker(w); err != "" {
			c.t.Errorf("the worker of %s has ended with %s", w.From, err)
		}
	}
	c.workers = nil
}

// stopWorker returns the worker's error, or "".
func (c *cell) stopWorker(w running) string {
	err := w.driver.stop(w.Worker)
	c.workerEnded = c.workerEnded || err != ""
	return err
}

// owe returns the message of a new payment, which must be booked once. Payments are numbered from 1.
func (c *cell) owe(attempts ...attempt) *oncemq.Message {
	n := len(c.owed) + 1
	c.owed[n] = 1
	body := must(json.Marshal(payment{Account: c.name, N: n, Attempts: attempts}))
	return &oncemq.Message{DuplicateID: fmt.Sprint("payment-", n), Value: string(body)}
}

func (c *cell) route(from, to string) {
	must(c.session.Sender(c.ctx, from)) // creates the queue
	route := adminapi.RouteSpec{From: from, To: to}
	check(adminapi.Call(c.ctx, c.Nodes[0].Admin, http.MethodPut, "/api/v1/routes/"+from, route, nil))
}

func (c *cell) dead() int { return c.depth("DLQ." + c.name) }

// await fails the test if a condition does not come true, or if a worker ends with an error.
func (c *cell) await(what string, holds func() bool) {
	c.t.Helper()
	held := false
	comesTrue(func() bool {
		held = holds()
		return held || slices.ContainsFunc(c.workers, running.hasFailed)
	})
	if !held {
		c.t.Fatalf("waiting until %s: bookings %v, want %v; %d dead letters", what, c.bookings(), c.owed, c.dead())
	}
}

// comesTrue asks less and less often, or waiting cells would take a busy machine away from the workers.
func comesTrue(holds func() bool) bool {
	began := time.Now()
	for tick := time.NewTicker(10 * time.Millisecond); ; tick.Reset(10*time.Millisecond + time.Since(began)/4) {
		<-tick.C
		if holds() {
			return true
		}
		if time.Since(began) > *patience {
			return false
		}
	}
}

// retryDeadLetters waits for that many dead letters, and sends them back as an operator would.
func (c *cell) retryDeadLetters(n int, flags ...string) {
	c.await("there are dead letters", func() bool { return c.dead() == n })
	cmd := exec.Command(cluster.Binary(c.t), "dlq", "retry", "DLQ."+c.name, "--yes", "--admin", c.Nodes[0].Admin)
	cmd.Args = append(cmd.Args, flags...)
	if out, err := cmd.CombinedOutput(); err != nil {
		c.t.Fatalf("%v: %s", err, out)
	}
}

// bookings returns how often each payment has been booked.
func (c *cell) bookings() map[int]int {
	counts := map[int]int{}
	for n := range c.owed {
		counts[n] = 0
	}
	for _, n := range c.booked() {
		counts[n]++
	}
	return counts
}

// booked returns the payments in the order of their bookings.
func (c *cell) booked() []int {
	if c.tenantDB != nil {
		return append(c.bookedIn(c.site.db), c.bookedIn(*c.tenantDB)...)
	}
	return c.bookedIn(c.site.db)
}

func (c *cell) bookedIn(db database) (payments []int) {
	rows := must(db.Query("SELECT n FROM bookings WHERE account = '" + c.name + "' ORDER BY seq"))
	for rows.Next() {
		var n int
		check(rows.Scan(&n))
		payments = append(payments, n)
	}
	check(rows.Err())
	return payments
}

// settle waits until each payment is booked or a dead letter.
func (c *cell) settle() {
	c.t.Helper()
	c.await("all payments are booked", func() bool {
		bookings, complete := c.bookings(), true
		for n, owed := range c.owed {
			complete = complete && bookings[n] >= owed
		}
		if complete && c.deadLetters == 0 {
			return true
		}
		dead := c.dead()
		return complete && dead == c.deadLetters || dead > c.deadLetters
	})
}

// finish is the check of every scenario: other work goes on, and each payment is booked once or is still in the broker.
func (c *cell) finish() {
	c.t.Helper()
	c.settle()
	for _, w := range c.workers {
		m := c.owe(books)
		m.To = strings.Replace(w.From, "#", "other", 1)
		c.send(m.To, m)
		readers := 0
		for _, other := range c.workers {
			if other.From == w.From {
				readers++
			}
		}
		if w.Subscription != "" {
			c.owed[len(c.owed)] = readers
		}
		c.await("a further payment is booked", func() bool { return c.bookings()[len(c.owed)] >= c.owed[len(c.owed)] })
		if w.Subscription == "" { // otherwise one worker keeps the order
			c.await("the queue is empty", func() bool { return c.depth(w.From) == 0 })
		}
	}
	c.stop()
	bookings, dead := c.bookings(), c.dead()
	if c.mayDie && dead == 1 {
		c.deadLetters = 1
		c.owed[1] = min(bookings[1], 1)
	}
	bookings[1] -= c.repeats
	if !maps.Equal(bookings, c.owed) || dead != c.deadLetters {
		c.t.Errorf("bookings %v, want %v; %d dead letters, want %d", bookings, c.owed, dead, c.deadLetters)
	}
	if dead > 0 && c.t.Failed() {
		c.t.Log(must(c.receiver("DLQ." + c.name).Receive(c.ctx)).Message.Annotations["x-opt-oncemq-death"])
	}
}

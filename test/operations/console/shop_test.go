package console

import (
	"context"
	"fmt"
	"log/slog"
	"math"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/admin/adminapi"
)

var quiet = slog.New(slog.DiscardHandler)

// These try to break out of markup, a URL and a shell's quotes. A user's name cannot have a direction override.
const (
	hostileUser = `<img src=x onerror=alert(1)>"'&amp;</script>$(id)/../?a=%41b`
	hostile     = hostileUser + "\u202egnp.exe"
)

type grants = map[string][]string

func (c *secured) addUser(name string, access adminapi.Access) {
	c.put(map[string]string{"password": password}, "users", name)
	c.put(access, "users", name, "access")
}

func order(n int) *oncemq.Message {
	region := []string{"EU", "US", "EU", "APAC"}[n%4]
	m := oncemq.NewText(fmt.Sprintf(`{"order":%d,"customer":"c-%d","total":%d.90,"currency":"EUR",`+
		`"lines":[{"sku":"PEAR-12","quantity":%d}],"ledger":9007199254740993}`, 48000+n, 100+n*37%900, 9+n*53%400, 1+n%5))
	m.ID, m.ContentType, m.CreatedAt = fmt.Sprint("order-", 48000+n), "application/json", time.Now()
	m.Properties = map[string]any{"region": region, "amount": int64(9 + n*53%400)}
	return m
}

// send stores the messages that each returns for 0 to n-1.
func (c *secured) send(s *oncemq.Session, address string, n int, each func(int) *oncemq.Message) {
	c.tb.Helper()
	to, err := s.Sender(c.ctx, address)
	c.check(err)
	var last *oncemq.Receipt
	for i := range n {
		last, err = to.SendAsync(c.ctx, each(i))
		c.check(err)
	}
	c.check(last.Wait(c.ctx))
}

// reject dead-letters as many of a queue's messages as there are reasons.
func (c *secured) reject(s *oncemq.Session, queue string, reasons ...string) {
	r, err := s.NewReceiver(c.ctx, queue, &oncemq.ReceiverOptions{Prefetch: 1})
	c.check(err)
	for _, reason := range reasons {
		d, err := r.Receive(c.ctx)
		c.check(err)
		c.check(d.Reject(c.ctx, reason))
	}
	c.check(r.Close(c.ctx))
}

// begin leaves a transaction open, or prepared if xid is not empty.
func (c *secured) begin(s *oncemq.Session, address, xid string) {
	to, err := s.Sender(c.ctx, address)
	c.check(err)
	tx, err := s.Begin(c.ctx)
	c.check(err)
	c.check(tx.Send(c.ctx, to, order(1)))
	if xid != "" {
		c.check(tx.Prepare(c.ctx, oncemq.XID(xid)))
	} else { // a later send is answered only after the node has read the transaction's
		c.send(s, "audit.log", 1, order)
	}
}

func (c *secured) subscribe(topic, name, user string) {
	c.check(c.api.Call(c.ctx, http.MethodPut, adminapi.Path("queues", topic)+"?kind=topic", nil, nil))
	c.check(c.api.Call(c.ctx, http.MethodPost, adminapi.Path("queues", topic, "subscriptions"),
		adminapi.NewSubscription{Name: name, User: user}, nil))
}

// openShop fills the cluster with what a small web shop would have.
func (c *secured) openShop() {
	c.put(adminapi.Access{Grants: grants{"orders.#": {"send", "consume", "view"}}}, "roles", "order-desk")
	c.addUser("shop", adminapi.Access{
		Roles: []string{"client", "order-desk"}, Grants: grants{"reports.#": {"view"}},
		Limits: adminapi.Limits{Connections: 50},
	})
	c.addUser("watcher", adminapi.Access{Roles: []string{"monitor"}})
	c.addUser("desk", adminapi.Access{Roles: []string{"order-desk"}})
	c.check(c.api.Call(c.ctx, http.MethodPost, adminapi.Path("users", "shop", "tokens", "deploy"), nil, nil))
	c.put(adminapi.Settings{"max-failures": 5}, "policies", "#")
	c.put(adminapi.Settings{
		"max-messages": 100000, "when-full": "hold", "redelivery-delay": 2000,
	}, "policies", "orders.#")
	c.put(adminapi.Settings{"default-ttl": 3600000, "max-bytes": 64 << 20}, "policies", "prices")
	c.subscribe("prices", "search-index", "shop")
	c.subscribe("prices", "tills", "shop")

	s := c.session(0, "shop", "checkout-1")
	for address, n := range map[string]int{
		"orders.eu": 60, "payments": 9, "invoices": 340, "mail.outgoing": 1280, "shipping.labels": 17, "prices": 42,
	} {
		c.send(s, address, n, order)
	}
	c.send(s, "images", 1, func(int) *oncemq.Message {
		return oncemq.NewMessage([]byte("\x89PNG\r\n\x1a\n\x00" + strings.Repeat("pixels, ", 20_000) + "THE END"))
	})
	c.send(s, "images", 300, func(int) *oncemq.Message { return &oncemq.Message{Priority: 9, HasPriority: true} })
	c.put(nil, "queues", "mail.outgoing", "pause")
	declined := func(card int) string { return fmt.Sprint("card declined by the issuer: card ending in ", card) }
	timeout := "payment gateway timed out after 30 s"
	c.reject(c.session(1, "shop", "billing-1"), "payments", declined(4242), timeout, declined(1881), declined(5100),
		timeout, declined(3704), "unknown currency XTS", declined(6011), timeout)
	c.addStories()
	ledger := c.session(2, "shop", "ledger-sync")
	c.begin(ledger, "ledger", "sale-20417")
	c.begin(ledger, "ledger", "sale-20418")
	c.begin(c.session(1, "shop", "batch-import"), "invoices", "")
	cert, key := c.ca.Issue("till-7", "shop")
	c.sessionAt("amqps://"+c.nodes[1].TLS,
		oncemq.Config{ClientID: "till-7", Name: "checkout", CAFile: c.ca.File, CertFile: cert, KeyFile: key})
	printer := c.session(2, "shop", "label-printer")
	r, err := printer.NewReceiver(c.ctx, "shipping.labels",
		&oncemq.ReceiverOptions{Prefetch: 2, Selector: "region in ('EU','US')"})
	c.check(err)
	_, err = r.Receive(c.ctx)
	c.check(err)
}

// addHostileText puts hostile text into every field that a client or a user can fill.
func (c *secured) addHostileText() {
	c.put(adminapi.Access{Grants: grants{hostile: {"view"}}}, "roles", hostileUser)
	c.addUser(hostileUser, adminapi.Access{Roles: []string{"client", hostileUser}, Grants: grants{hostile: {"send"}}})
	c.check(c.api.Call(c.ctx, http.MethodPost, adminapi.Path("users", hostileUser, "tokens", hostileUser), nil, nil))
	c.put(adminapi.Settings{"expiry-address": "expired" + hostile}, "policies", hostile)
	c.subscribe("topic"+hostile, hostile, hostileUser)
	s := c.session(0, hostileUser, hostile)
	c.send(s, hostile, 3, func(int) *oncemq.Message {
		return &oncemq.Message{
			ID: hostile, CorrelationID: hostile, Subject: hostile, ReplyTo: "javascript:alert(1)", Value: hostile,
			ContentType: "text/html", Properties: map[string]any{hostile: hostile, "__proto__": "x"},
		}
	})
	c.reject(s, hostile, hostile)
	_, err := s.NewReceiver(c.ctx, hostile, &oncemq.ReceiverOptions{Prefetch: 1})
	c.check(err)
	c.begin(s, hostile, "<b>'$(id)'</b>")
	c.begin(s, hostile, "")
	c.put(nil, "queues", "..")
}

// trade sends orders at a rate that rises and falls, and handles them in transactions, until stop is called.
func (c *secured) trade() (stop func()) {
	ctx, cancel := context.WithCancel(c.ctx)
	var running sync.WaitGroup
	orders, err := c.session(0, "shop", "checkout-2").Sender(ctx, "orders.us")
	c.check(err)
	running.Go(func() {
		tick := time.NewTicker(100 * time.Millisecond)
		defer tick.Stop()
		for i := 0.0; ctx.Err() == nil; i++ {
			<-tick.C
			for n := range int(6 + 3*math.Sin(i/70) + 2*math.Sin(i/23)) {
				_, _ = orders.SendAsync(ctx, order(n)) // this only gives the charts a shape
			}
		}
	})
	for worker := range 3 {
		s := c.session(worker, "shop", fmt.Sprint("fulfilment-", worker+1))
		r, err := s.NewReceiver(ctx, "orders.us", &oncemq.ReceiverOptions{Prefetch: 8})
		c.check(err)
		running.Go(func() {
			pace := time.NewTicker(45 * time.Millisecond)
			defer pace.Stop()
			for n := 1; ctx.Err() == nil; n++ {
				<-pace.C
				if d, err := r.Receive(ctx); err == nil {
					_ = s.InTx(ctx, func(tx *oncemq.Tx) error { // as above
						if err := tx.Accept(d); err != nil || n%23 != 0 {
							return err
						}
						return fmt.Errorf("out of stock")
					})
				}
			}
		})
	}
	return func() {
		cancel()
		running.Wait()
	}
}

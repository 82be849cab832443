package console

import (
	"fmt"
	"strings"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/admin/adminapi"
)

// parcel is a message with its destination.
type parcel struct{ to, id, body string }

// handle consumes the first message of a queue, and sends others in the same transaction.
func (c *secured) handle(s *oncemq.Session, queue string, sends ...parcel) {
	r, err := s.NewReceiver(c.ctx, queue, &oncemq.ReceiverOptions{Prefetch: 1})
	c.check(err)
	d, err := r.Receive(c.ctx)
	c.check(err)
	c.check(s.InTx(c.ctx, func(tx *oncemq.Tx) error {
		for _, p := range sends {
			to, err := s.Sender(c.ctx, p.to)
			c.check(err)
			c.check(tx.Send(c.ctx, to, &oncemq.Message{ID: p.id, Value: p.body}))
		}
		return tx.Accept(d)
	}))
	c.check(r.Close(c.ctx))
}

// addStories gives the page Trace an order whose chain forks and has a gap, and one with long names.
func (c *secured) addStories() {
	c.put(adminapi.Settings{"history": 7 * 86_400_000}, "policies", "web.#")
	c.put(adminapi.Settings{"dead-letter-address": "web.parked"}, "policies", "web.mail")
	s := c.session(1, "shop", "worker-2")
	c.send(s, "web.sales", 2, func(i int) *oncemq.Message {
		return &oncemq.Message{ID: fmt.Sprint("order-", 4711+i), Value: `{"sku":"PEAR-12","quantity":2}`}
	})
	c.handle(s, "web.sales", parcel{"web.billing", "invoice-881", `{"order":4711,"total":129.90}`},
		parcel{"web.picking", "pick-4711", "2 × PEAR-12 from aisle 7"}, parcel{"statistics", "sale-4711", ""})
	c.handle(s, "statistics")
	c.handle(s, "web.billing", parcel{"web.receipts", "receipt-881", "129.90 EUR, paid by card"},
		parcel{"web.mail", "mail-881", "Thank you for your order"})
	c.reject(s, "web.mail", "the mailbox is full")

	long := "web." + strings.Repeat("settlement-instructions.", 6) + "eu"
	id := "ID:" + strings.Repeat("f81d4fae-7dec-11d0-a765-", 8)
	c.handle(s, "web.sales", parcel{long, id + "1", strings.Repeat("W", 100)})
	c.handle(s, long, parcel{long, id + "2", ""}, parcel{long, id + "3", ""})
}

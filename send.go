package oncemq

import (
	"context"
	"crypto/rand"

	"github.com/oncemq/oncemq/internal/client"
)

// Send sends m to a queue or topic, outside any transaction, and returns nil once a majority of the nodes have it on
// disk. It stores the message once, even across a failover. It is safe for concurrent use, also with the same m.
//
// It sends a copy of m that has a random ID unless m has an ID or a duplicate ID, and address as its To unless m has
// one. An inbox needs both. A message from [ParseMessage] is sent as it is.
//
// The errors are those of [Sender.Send]. After a *SendError the client keeps trying, and the Wait method of the error's
// Receipt returns the outcome.
func (c *Client) Send(ctx context.Context, address string, m *Message) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if err := checkName("address", address); err != nil {
		return err
	}
	ctx, cancel := withCallTimeout(ctx)
	defer cancel()
	var to *sharedSender
	err := c.d.await(ctx, func() *client.Op {
		to = c.senders.borrow(c.d, address)
		return &to.inner.Attaching
	})
	defer c.d.do(func() { to.calls-- })
	if err != nil {
		return err
	}
	return to.Send(ctx, m.addressedTo(address))
}

// SendTo is [Tx.Send] for the name of a queue or topic. It sends a copy of m with an ID and a To, as [Client.Send]
// does. The first send of a session to an address waits for the broker, and returns an *Error if that refuses it.
func (tx *Tx) SendTo(ctx context.Context, address string, m *Message) error {
	to, err := tx.s.boundedSender(ctx, address)
	if err != nil {
		return err
	}
	return tx.Send(ctx, to, m.addressedTo(address))
}

// addressedTo returns a copy of m with what an inbox needs. A message with a duplicate ID gets no random ID, because
// its repeats must have the same content.
func (m *Message) addressedTo(address string) *Message {
	if m == nil {
		return nil // the send reports it
	}
	own := *m
	if own.ID == nil && own.DuplicateID == "" && own.Properties[propDuplicateID] == nil {
		own.ID = "ID:" + rand.Text() // JMS clients show an ID with this prefix as it is
	}
	if own.To == "" {
		own.To = address
	}
	return &own
}

// sharedSenders are the senders of Client.Send. Each address has its own, so that a full one holds up no other. The
// driver's mu guards them.
type sharedSenders struct {
	session   *Session // nil before the first send
	byAddress map[string]*sharedSender
}

type sharedSender struct {
	Sender
	calls int // those of Client.Send that are using it
}

// borrow returns the sender for an address, which may still be attaching, and counts a call. Called with mu held.
func (p *sharedSenders) borrow(d *driver, address string) *sharedSender {
	if p.session == nil || p.session.inner.Err() != nil {
		p.session = &Session{d: d, inner: d.machine.OpenSession(false)}
		p.byAddress = map[string]*sharedSender{}
	}
	to := p.byAddress[address]
	if to == nil || !to.inner.Usable() {
		p.closeUnused()
		to = &sharedSender{Sender: Sender{s: p.session, inner: p.session.inner.NewSender(address, "")}}
		p.byAddress[address] = to
	}
	to.calls++
	return to
}

// closeUnused makes room for another sender, as far as the running calls allow.
func (p *sharedSenders) closeUnused() {
	for address, to := range p.byAddress {
		if to.calls == 0 && (len(p.byAddress) >= maxCachedSenders || !to.inner.Usable()) {
			to.inner.Close() // its sends in flight go on
			delete(p.byAddress, address)
		}
	}
}

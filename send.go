package oncemq

import (
	"context"
	"crypto/rand"
	"errors"
	"strconv"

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
	m, end := c.d.startSend(ctx, address, m.addressedTo(address))
	err := c.senders.send(ctx, c.d, address, m)
	end(err)
	if err != nil && errors.Is(err, ctx.Err()) && !errors.Is(err, ErrOutcomeUnknown) {
		return RetryLater(whileSending(err, strconv.Quote(address))) // a handler's message is not to blame
	}
	return err
}

// SendTo is [Tx.Send] for the name of a queue or topic. It sends a copy of m with an ID and a To, as [Client.Send]
// does. The first send of a session to an address waits for the broker, and returns an *Error if that refuses it.
func (tx *Tx) SendTo(ctx context.Context, address string, m *Message) (err error) {
	m, end := tx.s.d.startSend(ctx, address, m.addressedTo(address))
	defer func() { end(err) }()
	to, err := tx.s.boundedSender(ctx, address)
	if err != nil {
		return err
	}
	return tx.sendMessage(ctx, to, m)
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
	freed     chan struct{} // nil, or closed when a sender next falls out of use
}

// maxSharedSenders keeps them, and those that are being closed, below the links that a session may have.
const maxSharedSenders = 256

type sharedSender struct {
	Sender
	calls int // those of Client.Send that are using it
}

func (p *sharedSenders) send(ctx context.Context, d *driver, address string, m *Message) error {
	var to *sharedSender
	var freed <-chan struct{}
	for {
		d.do(func() { to, freed = p.borrow(d, address) })
		if to != nil {
			break
		}
		select {
		case <-freed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	defer d.do(func() { p.giveBack(to) })
	if err := d.await(ctx, func() *client.Op { return &to.inner.Attaching }); err != nil {
		return err
	}
	return to.sendAndWait(ctx, m)
}

// borrow returns the sender for an address, which may still be attaching. If too many are in use, it returns a channel
// to wait on instead. Called with mu held.
func (p *sharedSenders) borrow(d *driver, address string) (*sharedSender, <-chan struct{}) {
	if p.session == nil || p.session.inner.Err() != nil {
		p.session = &Session{d: d, inner: d.machine.OpenSession(false)}
		p.byAddress = map[string]*sharedSender{}
	}
	to := p.byAddress[address]
	if to == nil || !to.inner.Usable() {
		p.closeUnused()
		if to == nil && len(p.byAddress) >= maxSharedSenders {
			if p.freed == nil {
				p.freed = make(chan struct{})
			}
			return nil, p.freed
		}
		to = &sharedSender{Sender: Sender{s: p.session, inner: p.session.inner.NewSender(address, "")}}
		p.byAddress[address] = to
	}
	to.calls++
	return to, nil
}

// giveBack ends what borrow has begun. Called with mu held.
func (p *sharedSenders) giveBack(to *sharedSender) {
	to.calls--
	if to.calls == 0 && p.freed != nil {
		close(p.freed)
		p.freed = nil
	}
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

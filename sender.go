package oncemq

import (
	"context"
	"errors"

	"github.com/oncemq/oncemq/internal/client"
	"github.com/oncemq/oncemq/internal/client/received"
)

// SenderOptions configures a Sender. Nil or the zero value selects the defaults.
type SenderOptions struct {
	// Name is the link's name, unique within the client. If empty, one is generated.
	Name string
}

// Sender sends messages to one address. They arrive in the order sent, also across failovers.
type Sender struct {
	s     *Session
	inner *client.Sender
}

// NewSender attaches a sender to address. If the address does not exist, the broker creates a queue. An empty address
// selects the anonymous relay, which routes each message by its To field. It returns an *Error if the broker refuses.
//
// In a handler of [Consume], it also returns a sender for a temporary address that is gone; see [Tx.Send].
func (s *Session) NewSender(ctx context.Context, address string, opts *SenderOptions) (*Sender, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	ctx, cancel := withCallTimeout(ctx)
	defer cancel()
	var name string
	if opts != nil {
		name = opts.Name
	}
	if err := errors.Join(checkName("address", address), checkName("link name", name)); err != nil {
		return nil, err
	}
	snd := &Sender{s: s}
	err := s.d.await(ctx, func() *client.Op {
		snd.inner = s.inner.NewSender(address, name)
		return &snd.inner.Attaching
	})
	if err != nil && (!s.worker || !waitsInVain(err)) {
		s.d.do(snd.inner.Close)
		if refusal, ok := errors.AsType[*Error](err); ok {
			refusal.target = address
		}
		return nil, s.note(address, err)
	}
	return snd, nil
}

// Sender returns the session's cached sender for address, and attaches one on first use. All callers share it, so
// closing it closes it for all of them.
func (s *Session) Sender(ctx context.Context, address string) (*Sender, error) {
	return s.cachedSender(ctx, &s.senders, address)
}

// cachedSender returns the usable sender for address in senders, or attaches and adds a new one.
func (s *Session) cachedSender(ctx context.Context, senders *map[string]*Sender, address string) (*Sender, error) {
	// The lock also guards the map, because a goroutine that outlives its handler shares the session with the next one.
	s.d.mu.Lock()
	cached := (*senders)[address]
	usable := cached != nil && cached.inner.Usable()
	s.d.mu.Unlock()
	if usable {
		return cached, nil
	}
	snd, err := s.NewSender(ctx, address, nil)
	if err != nil {
		return nil, err
	}
	s.d.mu.Lock()
	defer s.d.mu.Unlock()
	if *senders == nil {
		*senders = make(map[string]*Sender)
	}
	if snd.inner.Usable() {
		(*senders)[address] = snd
	} else {
		delete(*senders, address)
	}
	return snd, nil
}

// Address returns the sender's address.
func (s *Sender) Address() string { return s.inner.Address() }

// Send sends m outside any transaction and returns nil once a majority of the nodes have it on disk. It returns an
// *Error if the broker refuses the message. m must not be modified during the call.
//
// If ctx ends before any of the message was written, the message is not sent and Send returns ctx's error. If ctx ends
// later, Send returns a *SendError and the client keeps trying; see Session.Resend.
func (s *Sender) Send(ctx context.Context, m *Message) error {
	m, end := s.s.d.startSend(ctx, s.Address(), m)
	err := s.sendAndWait(ctx, m)
	end(err)
	return err
}

func (s *Sender) sendAndWait(ctx context.Context, m *Message) error {
	ctx, cancel := withCallTimeout(ctx)
	defer cancel()
	r, err := s.enqueue(ctx, m)
	if err != nil {
		return err
	}
	err = r.wait(ctx, true)
	if err != nil { // even if it is stored, the next send is a repeat and no further part
		r.undo.Do()
	}
	return s.s.note(s.Address(), err)
}

// SendAsync is like Send, but waits only for link credit, not for the outcome, so that sends can be pipelined. The
// caller may reuse m once it returns.
func (s *Sender) SendAsync(ctx context.Context, m *Message) (*Receipt, error) {
	m, end := s.s.d.startSend(ctx, s.Address(), m)
	r, err := s.enqueue(ctx, m)
	end(err)
	return r, err
}

func (s *Sender) enqueue(ctx context.Context, m *Message) (*Receipt, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	payload, undo, err := m.encodeFor(s, nil)
	if err != nil {
		return nil, err
	}
	r := &Receipt{s: s, payload: payload, undo: undo}
	d := s.s.d
	d.mu.Lock()
	r.start()
	var queued chan struct{}
	if !r.send.Queued() {
		queued = make(chan struct{})
		r.queued = queued
	}
	refused := r.send.Done() && r.send.Err() != nil
	d.dispatch()
	d.mu.Unlock()
	if queued != nil {
		if err := r.waitQueued(ctx, queued); err != nil {
			undo.Do()
			return nil, s.s.note(s.Address(), err)
		}
		d.mu.Lock()
		refused = !r.send.Transmitted() && r.send.Err() != nil
		d.mu.Unlock()
	}
	if refused {
		undo.Do()
		return nil, s.s.note(s.Address(), r.outcome())
	}
	return r, nil
}

// waitQueued waits until the send has credit. If ctx ends first, it withdraws the send.
func (r *Receipt) waitQueued(ctx context.Context, queued chan struct{}) error {
	ctx, cancel := withCallTimeout(ctx)
	defer cancel()
	select {
	case <-queued:
		return nil
	case <-ctx.Done():
	}
	d := r.s.s.d
	d.mu.Lock()
	withdrawn := r.send.Withdraw(ctx.Err())
	d.dispatch()
	d.mu.Unlock()
	if withdrawn {
		return ctx.Err()
	}
	return nil
}

// Close waits until the sends in flight are answered or ctx ends, and detaches the sender. Close does not wait for
// sends in an open transaction: they stay part of it, and the sender detaches when it ends.
func (s *Sender) Close(ctx context.Context) error {
	ctx, cancel := withCallTimeout(ctx)
	defer cancel()
	return s.s.d.await(ctx, func() *client.Op {
		s.inner.Close()
		return &s.inner.Closing
	})
}

// Receipt tracks the outcome of one send.
type Receipt struct {
	s       *Sender
	payload []byte // kept for Resend
	undo    received.Undo

	// Guarded by the driver's mu; done and queued are closed with it held.
	send   *client.Send
	done   chan struct{}
	queued chan struct{} // nil unless SendAsync waits
}

// start passes the message to the state machine. Called with mu held.
func (r *Receipt) start() {
	r.done = make(chan struct{})
	r.send = r.s.inner.Send(r.payload)
	if r.send.Done() {
		close(r.done)
		return
	}
	r.send.Data = r
}

func (r *Receipt) markQueued() {
	if r.queued != nil {
		close(r.queued)
		r.queued = nil
	}
}

func (r *Receipt) finished() {
	r.markQueued()
	close(r.done)
}

// Wait waits for the send's outcome. It returns nil once a majority of the nodes have the message on disk, an *Error if
// the broker refused it, and a *SendError if ctx ends or the session expires first. It may be called repeatedly and
// from any goroutine.
func (r *Receipt) Wait(ctx context.Context) error {
	select {
	case <-r.Done(): // avoid creating a timer
		return r.outcome()
	default:
	}
	ctx, cancel := withCallTimeout(ctx)
	defer cancel()
	return r.wait(ctx, false)
}

// wait implements Wait. If withdraw is set and ctx ends before any of the message was written, it cancels the
// send.
func (r *Receipt) wait(ctx context.Context, withdraw bool) error {
	select {
	case <-r.Done():
		return r.outcome()
	case <-ctx.Done():
	}
	d := r.s.s.d
	d.mu.Lock()
	if withdraw && r.send.Withdraw(ctx.Err()) {
		d.dispatch()
		d.mu.Unlock()
		return ctx.Err()
	}
	done := r.send.Done()
	d.mu.Unlock()
	if done {
		return r.outcome()
	}
	return &SendError{Receipt: r, Err: ctx.Err()}
}

// outcome returns the result of a send that has ended.
func (r *Receipt) outcome() error {
	d := r.s.s.d
	d.mu.Lock()
	err := r.send.Err()
	d.mu.Unlock()
	if errors.Is(err, ErrOutcomeUnknown) {
		return &SendError{Receipt: r, Err: publicError(err)}
	}
	return publicError(err)
}

// Done returns a channel that is closed when the send has finished, after which Wait returns immediately.
// Session.Resend may replace the channel, so call Done again afterwards.
func (r *Receipt) Done() <-chan struct{} {
	d := r.s.s.d
	d.mu.Lock()
	defer d.mu.Unlock()
	return r.done
}

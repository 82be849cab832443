package frontend

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/protocol/core"
	"github.com/oncemq/oncemq/internal/testing/gatewaytest"
)

func TestGatewayConformance(t *testing.T) {
	t.Parallel()
	const (
		prepared = "transactions/prepared outlives its connection"
		found    = "outcomes/lost answer is found"
	)
	local := "a local transaction cannot be prepared"
	unknown := "the client does not compare correlation IDs, so it gets no late answer"
	for name, c := range map[string]struct {
		version     core.Version
		xa          bool
		unsupported map[string]string
	}{
		"XA":           {core.Newest, true, map[string]string{found: "XA has recovery in place of the late answer"}},
		"Artemis":      {core.Newest, false, map[string]string{prepared: local}},
		"Artemis 2.19": {core.VersionClientID, false, map[string]string{prepared: local, found: unknown}},
		"HornetQ":      {core.VersionHornetQ, false, map[string]string{prepared: local, found: unknown}},
	} {
		if !c.xa {
			c.unsupported["wind-down/prepared transaction"] = local
		}
		c.unsupported["memory/held sender"] = "the suite's client ignores credit, and sends no chunks"
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			gatewaytest.Run(t, gatewaytest.Driver{
				Adapter: newProtocol(threeNodes()).Codec, Unsupported: c.unsupported,
				Dial: func(w *gatewaytest.Wire, name string) (gatewaytest.Client, error) {
					return openSuite(newClient(w, c.version), name, c.xa)
				},
			})
		})
	}
}

func TestRequestsDoNotGrowWithIdleLinks(t *testing.T) {
	gatewaytest.RunGrowth(t, gatewaytest.Driver{
		Adapter: newProtocol(threeNodes()).Codec,
		Dial: func(w *gatewaytest.Wire, name string) (gatewaytest.Client, error) {
			return openSuite(newClient(w, core.Newest), name, false)
		},
	})
}

// suiteClient is the suite's client. A session's mode is fixed, so it has two: one that sends outside transactions, and
// a transacted or XA one for everything else.
type suiteClient struct {
	*client
	auto, work *channel
	inTx       bool
	xid        core.Xid
	// answered is set if the last commit got its reply after a failover.
	answered bool
}

func openSuite(conn *client, name string, xa bool) (_ gatewaytest.Client, err error) {
	c := &suiteClient{client: conn, xid: core.Xid{Global: []byte(name)}}
	if c.auto, err = c.open(autoAck); err == nil {
		c.work, err = c.open(core.CreateSession{XA: xa})
	}
	return c, err
}

func (c *suiteClient) Reconnect(w *gatewaytest.Wire) (_ gatewaytest.Client, err error) {
	next := &suiteClient{client: newClient(w, c.version)}
	if next.auto, err = next.restore(c.auto); err != nil {
		return nil, err
	}
	next.work, err = next.restore(c.work)
	next.answered = slices.ContainsFunc(next.work.drain(), func(p core.Packet) bool {
		ok, is := p.(*core.OK)
		return is && ok.Correlation == c.work.correlation
	})
	return next, err
}

// LastOutcome takes the lack of a late answer for a rollback. A real client reports that outcome as unknown.
func (c *suiteClient) LastOutcome() (command.TxOutcome, error) {
	if c.answered {
		return command.TxCommitted, nil
	}
	return command.TxRolledBack, nil
}

func suiteError(err error) error {
	if e := (*core.Exception)(nil); errors.As(err, &e) {
		known := map[core.Code]error{
			core.CodeSecurity: gatewaytest.ErrDenied, core.CodeAddressFull: gatewaytest.ErrLimit,
			core.CodeRolledBack: gatewaytest.ErrRolledBack,
		}[e.Code]
		return errors.Join(known, err)
	}
	return err
}

func (c *suiteClient) Send(queue, text string) error {
	if c.inTx {
		return c.work.send(queue, text, false)
	}
	return suiteError(c.auto.send(queue, text, true))
}

// creditFor returns the credit that pays for n of the suite's usual messages, which have one character.
func (c *suiteClient) creditFor(queue string, n int) int32 {
	converter, from := core.Converter{Version: c.codec.Version}, core.Destination{Name: queue, Routing: core.Anycast}
	p := core.Receive{Message: textMessage(c.work.spell(queue), "1")}
	stored, _ := converter.ToStored(nil, &p.Message, from, 1000)
	converter.FromStored(&p.Message, &core.Delivery{Stored: stored, From: from})
	return int32(n * len(c.codec.Append(nil, 0, &p)))
}

func (c *suiteClient) Consume(queue string, n int) error {
	return suiteError(c.work.consume(queue, c.creditFor(queue, n), false))
}

// force asks the latest consumer of a session for what is there, and waits for the marker.
func force(s *channel, sequence int64) error {
	if err := s.tell(&core.ForceDelivery{Consumer: s.consumer, Sequence: sequence}); err != nil {
		return err
	} else if !slices.Contains(s.markers, sequence) {
		return gatewaytest.ErrNoAnswer
	}
	return nil
}

func (c *suiteClient) Drain(n int) error {
	c.work.post(&core.ConsumerCredit{Consumer: c.work.consumer, Credits: c.creditFor("q", n)})
	return force(c.work, int64(len(c.work.markers)))
}

func (c *suiteClient) Browse(queue string) (texts []string, err error) {
	if err = c.auto.consume(queue, -1, true); err == nil {
		err = force(c.auto, 0)
	}
	for _, m := range c.auto.received() {
		texts = append(texts, m.text)
	}
	return texts, suiteError(err)
}

func (c *suiteClient) Received() (messages []gatewaytest.Message) {
	for _, m := range c.work.received() {
		messages = append(messages, gatewaytest.Message{Text: m.text, Redelivered: m.count > 1, Handle: m})
	}
	return messages
}

func (c *suiteClient) Settle(m gatewaytest.Message, outcome command.DeliveryOutcome) error {
	outside := !c.inTx
	if outside {
		if err := c.Begin(); err != nil {
			return err
		}
	}
	if outcome != command.Released {
		p := ack(m.Handle.(received))
		p.Individual = true
		c.work.post(p)
	}
	switch {
	case outcome != command.Accepted:
		return c.Rollback()
	case outside:
		return c.Commit()
	}
	return c.Err()
}

// xa makes calls about a branch.
func (c *suiteClient) xa(xid core.Xid, onePhase bool, ops ...core.Type) error {
	for _, op := range ops {
		p, err := ask[*core.XAReply](c.work, &core.XACall{Op: op, Xid: xid, OnePhase: onePhase})
		switch {
		case err != nil:
			return err
		case p.Error && p.Code >= int32(gateway.XARolledBack):
			return gatewaytest.ErrRolledBack
		case p.Error:
			return fmt.Errorf("XA error %d: %s", p.Code, p.Text)
		}
	}
	return nil
}

func (c *suiteClient) Begin() error {
	c.inTx = true
	if !c.work.request.XA {
		return nil
	}
	return c.xa(c.xid, false, core.TypeXAStart)
}

func (c *suiteClient) Commit() error {
	c.inTx = false
	if !c.work.request.XA {
		return suiteError(c.work.commit())
	}
	defer c.nextXid()
	return c.xa(c.xid, true, core.TypeXAEnd, core.TypeXACommit)
}

func (c *suiteClient) Rollback() error {
	c.inTx = false
	if !c.work.request.XA {
		return c.work.rollback(false)
	}
	defer c.nextXid()
	return c.xa(c.xid, false, core.TypeXAEnd, core.TypeXARollback)
}

func (c *suiteClient) nextXid() { c.xid.Format++ }

func (c *suiteClient) Prepare(string) error {
	c.inTx = false
	return c.xa(c.xid, false, core.TypeXAEnd, core.TypeXAPrepare)
}

// Resolve decides the one prepared branch that recovery finds.
func (c *suiteClient) Resolve(_ string, commit bool) error {
	found, err := ask[*core.XARecovered](c.work, &core.XARecover{})
	if err != nil || len(found.Xids) != 1 {
		return fmt.Errorf("recovery found %+v: %w", found, err)
	} else if commit {
		return c.xa(found.Xids[0], false, core.TypeXACommit)
	}
	return c.xa(found.Xids[0], false, core.TypeXARollback)
}

func (c *suiteClient) Err() error   { return c.exchange() }
func (c *suiteClient) Close() error { return errors.Join(c.work.close(), c.auto.close()) }

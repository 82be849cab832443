package frontend

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/protocol/openmq"
	"github.com/oncemq/oncemq/internal/testing/gatewaytest"
)

func TestConformance(t *testing.T) {
	gatewaytest.Run(t, gatewaytest.Driver{
		Adapter: patient.Codec,
		Dial:    func(w *gatewaytest.Wire, _ string) (gatewaytest.Client, error) { return (&driver{}).Reconnect(w) },
		Unsupported: map[string]string{
			"reading/drain waits for the log":               "the protocol cannot ask whether a queue is empty",
			"wind-down/batch":                               "the protocol cannot ask whether a queue is empty",
			"transactions/prepared outlives its connection": "a local transaction cannot be prepared",
			"wind-down/prepared transaction":                "a local transaction cannot be prepared",
		},
	})
}

func TestRequestsDoNotGrowWithIdleLinks(t *testing.T) {
	gatewaytest.RunGrowth(t, gatewaytest.Driver{
		Adapter: patient.Codec,
		Dial:    func(w *gatewaytest.Wire, _ string) (gatewaytest.Client, error) { return (&driver{}).Reconnect(w) },
	})
}

// driver is the suite's client. It sends the packets that Open MQ's client sends in HA mode.
type driver struct {
	*client
	producers map[string]int64
	consumers []int64
	// tx is the open transaction or 0, and last the latest one.
	tx, last int64
	acked    []*openmq.Packet // in tx
}

// do makes a request, and translates its error for the suite.
func (d *driver) do(p *openmq.Packet) (*openmq.Packet, error) {
	reply, err := d.call(p)
	var failure statusError
	switch {
	case !errors.As(err, &failure):
	case failure.status == openmq.StatusForbidden:
		err = gatewaytest.ErrDenied
	case failure.status == openmq.StatusTimeout, failure.status == openmq.StatusGone:
		err = gatewaytest.ErrRolledBack
	case failure.status == openmq.StatusFull, failure.status == openmq.StatusTooLarge,
		strings.Contains(failure.reason, "limit"):
		err = gatewaytest.ErrLimit
	}
	return reply, err
}

// doAll makes requests until one fails.
func (d *driver) doAll(requests ...*openmq.Packet) error {
	for _, p := range requests {
		if _, err := d.do(p); err != nil {
			return err
		}
	}
	return nil
}

func (d *driver) Reconnect(w *gatewaytest.Wire) (gatewaytest.Client, error) {
	c, err := dialSession(w, d.client)
	if err != nil {
		return nil, err
	}
	c.tell(newPacket(openmq.Start))
	return &driver{client: c, producers: map[string]int64{}, last: d.last}, nil
}

func (d *driver) Send(name, text string) error {
	if d.producers[name] == 0 {
		reply, err := d.do(d.link(openmq.AddProducer, name, queue))
		if err != nil {
			return err
		}
		d.producers[name] = long(reply, "ProducerID")
	}
	id := d.producers[name]
	d.exchange(nil)
	if d.credit[id] == 0 {
		return gatewaytest.ErrNoAnswer
	}
	p := textPacket(name, text, id, d.tx)
	if d.credit[id]--; d.credit[id] == 0 {
		p.Flags |= openmq.FlagFlow
	}
	return d.doAll(p)
}

func (d *driver) Consume(name string, n int) error {
	reply, err := d.do(d.link(openmq.AddConsumer, name, queue, "Size", n))
	d.consumers = append(d.consumers, long(reply, "ConsumerID"))
	return err
}

func (*driver) Drain(int) error { return errors.ErrUnsupported }

func (d *driver) Browse(name string) (texts []string, err error) {
	list, err := d.do(d.link(openmq.Browse, name, queue))
	if err != nil {
		return nil, err
	}
	fetch := newPacket(openmq.Deliver, "ConsumerID", long(list, "ConsumerID"))
	fetch.Body = list.Body
	err = d.doAll(fetch)
	for _, m := range d.Received() {
		texts = append(texts, m.Text)
	}
	return texts, err
}

func (d *driver) Received() (messages []gatewaytest.Message) {
	for _, p := range d.received() {
		messages = append(messages, gatewaytest.Message{
			Text: string(p.Body), Redelivered: p.Flags&openmq.FlagRedelivered != 0, Handle: p,
		})
	}
	return messages
}

func (d *driver) Settle(m gatewaytest.Message, outcome command.DeliveryOutcome) error {
	p := m.Handle.(*openmq.Packet)
	if outcome != command.Accepted {
		d.tell(naming(newPacket(openmq.Redeliver, "SetRedelivered", outcome == command.Modified), 0, p))
		return nil
	}
	d.acked = append(d.acked, p)
	return d.doAll(naming(newPacket(openmq.Acknowledge), d.tx, p))
}

func (d *driver) Begin() error {
	reply, err := d.do(newPacket(openmq.StartTransaction, "SessionID", d.session))
	d.tx, d.acked = long(reply, "TransactionID"), nil
	d.last = d.tx
	return err
}

// Commit sends its three steps at once, so that a delayed connection holds all of them.
func (d *driver) Commit() error {
	tx := d.tx
	d.tx = 0
	d.exchange(append(d.ask(step(openmq.EndTransaction, tx)), d.ask(step(openmq.PrepareTransaction, tx))...))
	err := d.doAll(step(openmq.CommitTransaction, tx))
	if errors.Is(err, gatewaytest.ErrRolledBack) {
		d.tell(step(openmq.RollbackTransaction, tx)) // as the client does
	}
	return err
}

func (d *driver) Rollback() error {
	err := d.doAll(newPacket(openmq.Stop, "SessionID", d.session))
	d.tell(naming(newPacket(openmq.Redeliver, "SetRedelivered", true, "TransactionID", d.tx), d.tx, d.acked...))
	d.tell(newPacket(openmq.Start, "SessionID", d.session))
	d.tell(step(openmq.RollbackTransaction, d.tx))
	d.tx = 0
	return err
}

func (*driver) Prepare(string) error       { return errors.ErrUnsupported }
func (*driver) Resolve(string, bool) error { return errors.ErrUnsupported }

func (d *driver) LastOutcome() (command.TxOutcome, error) {
	reply, err := d.do(step(openmq.VerifyTransaction, d.last))
	switch state := stateIn(reply); {
	case state == stateCommitted:
		return command.TxCommitted, err
	case state == stateRolledBack:
		return command.TxRolledBack, err
	default:
		return command.TxUnknown, fmt.Errorf("state %d: %w", state, err)
	}
}

func (d *driver) Err() error {
	d.exchange(nil)
	if d.closed {
		return gatewaytest.ErrClosed
	}
	return nil
}

func (d *driver) Close() error {
	var requests []*openmq.Packet
	for _, id := range d.consumers {
		requests = append(requests, newPacket(openmq.DeleteConsumer, "ConsumerID", id))
	}
	return d.doAll(append(requests, newPacket(openmq.DestroySession, "SessionID", d.session),
		newPacket(openmq.Goodbye))...)
}

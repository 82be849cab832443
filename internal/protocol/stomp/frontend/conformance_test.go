package frontend

import (
	"cmp"
	"errors"
	"fmt"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/protocol/stomp"
	"github.com/oncemq/oncemq/internal/testing/gatewaytest"
)

var suite = gatewaytest.Driver{
	Adapter: adapter,
	Dial:    func(w *gatewaytest.Wire, _ string) (gatewaytest.Client, error) { return (&driver{}).Reconnect(w) },
	Unsupported: map[string]string{
		"transactions/prepared outlives its connection": "STOMP has no two-phase commit",
		"wind-down/prepared transaction":                "STOMP has no two-phase commit",
		"reading/drain waits for the log":               "a STOMP client cannot ask whether a queue is empty",
		"wind-down/batch":                               "a STOMP client cannot ask whether a queue is empty",
		"fencing/old connection changes nothing":        "a STOMP client has no identity across its connections",
	},
}

func TestConformance(t *testing.T) {
	t.Parallel()
	gatewaytest.Run(t, suite)
}

func TestRequestsDoNotGrowWithIdleLinks(t *testing.T) {
	gatewaytest.RunGrowth(t, suite)
}

// driver is a client that connects and subscribes again after an ERROR frame.
type driver struct {
	*client
	subscriptions [][]string
	// tx is the open transaction, and last the latest one. failed is set if an ERROR has ended tx.
	tx, last string
	failed   bool
}

func (d *driver) Reconnect(w *gatewaytest.Wire) (gatewaytest.Client, error) {
	c, err := dial(w)
	return &driver{client: c, last: d.last}, err
}

func (d *driver) do(command string, parts ...string) error {
	if d.failed {
		return gatewaytest.ErrRolledBack
	}
	err := d.client.do(command, parts...)
	if errors.As(err, new(refusedError)) {
		var again error
		d.failed = d.tx != ""
		d.client, again = dial(d.wire.Redial())
		for _, headers := range d.subscriptions {
			again = cmp.Or(again, d.client.do("SUBSCRIBE", headers...))
		}
		return cmp.Or(again, err)
	}
	return err
}

func (d *driver) Send(queue, text string) error {
	return d.do("SEND", "destination:"+queue, "transaction:"+d.tx, "="+text)
}

func (d *driver) Consume(queue string, n int) error {
	headers := []string{
		fmt.Sprint("id:", len(d.subscriptions)), "destination:" + queue, "ack:client-individual",
		fmt.Sprint("prefetch-count:", n),
	}
	err := d.do("SUBSCRIBE", headers...)
	if err == nil {
		d.subscriptions = append(d.subscriptions, headers)
	}
	return err
}

func (d *driver) Browse(queue string) (texts []string, err error) {
	if err := d.do("SUBSCRIBE", "id:browser", "destination:"+queue, "browser:true"); err != nil {
		return nil, err
	}
	for _, f := range d.take() {
		if f.Get("browser") == "end" {
			return texts, d.do("UNSUBSCRIBE", "id:browser")
		}
		texts = append(texts, string(f.Body))
	}
	return nil, gatewaytest.ErrNoAnswer
}

func (d *driver) Received() (all []gatewaytest.Message) {
	for _, f := range d.take() {
		failed := f.Get("JMSXDeliveryCount") != "1"
		all = append(all, gatewaytest.Message{Text: string(f.Body), Redelivered: failed, Handle: f})
	}
	return all
}

func (d *driver) Settle(m gatewaytest.Message, outcome command.DeliveryOutcome) error {
	if outcome == command.Released {
		return errors.Join(d.do("UNSUBSCRIBE", "id:0"), d.do("SUBSCRIBE", d.subscriptions[0]...))
	}
	verb := map[bool]string{true: "ACK", false: "NACK"}[outcome == command.Accepted]
	return d.do(verb, id(m.Handle.(*stomp.Frame)), "transaction:"+d.tx)
}

func (d *driver) Begin() error {
	d.tx = fmt.Sprint(d.token, "/", d.receipts+1)
	return d.do("BEGIN", "transaction:"+d.tx)
}

func (d *driver) finish(command string) error {
	d.last, d.tx = d.tx, ""
	err := d.do(command, "transaction:"+d.last)
	d.failed = false
	return err
}

func (d *driver) Commit() error            { return d.finish("COMMIT") }
func (d *driver) Rollback() error          { return d.finish("ABORT") }
func (d *driver) Close() error             { return d.do("DISCONNECT") }
func (*driver) Drain(int) error            { return errors.ErrUnsupported }
func (*driver) Prepare(string) error       { return errors.ErrUnsupported }
func (*driver) Resolve(string, bool) error { return errors.ErrUnsupported }

func (d *driver) LastOutcome() (command.TxOutcome, error) {
	answer, err := d.call("SEND", "destination:$oncemq.outcome", "oncemq-tx:"+d.last)
	if err != nil {
		return 0, err
	}
	outcomes := map[string]command.TxOutcome{"committed": command.TxCommitted, "rolled-back": command.TxRolledBack}
	return outcomes[answer.Get("oncemq-outcome")], nil
}

func (d *driver) Err() error {
	d.tell()
	if d.closed {
		return gatewaytest.ErrClosed
	}
	return nil
}

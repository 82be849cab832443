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

func TestConformanceWithXA(t *testing.T) {
	t.Parallel()
	gatewaytest.Run(t, gatewaytest.Driver{
		Adapter: patient.Codec,
		Dial: func(w *gatewaytest.Wire, name string) (gatewaytest.Client, error) {
			return (&xaDriver{&driver{}, openmq.Xid{Global: []byte(name)}}).Reconnect(w)
		},
		Unsupported: map[string]string{
			"reading/drain waits for the log": "the protocol cannot ask whether a queue is empty",
			"wind-down/batch":                 "the protocol cannot ask whether a queue is empty",
		},
	})
}

// xaDriver is a driver whose transactions are XA branches. It commits in one phase.
type xaDriver struct {
	*driver
	xid openmq.Xid // of the latest branch
}

func (d *xaDriver) Reconnect(w *gatewaytest.Wire) (gatewaytest.Client, error) {
	next, err := d.driver.Reconnect(w)
	if err != nil {
		return nil, err
	}
	return &xaDriver{next.(*driver), d.xid}, nil
}

func (d *xaDriver) named(t openmq.Type, parameters ...any) *openmq.Packet {
	p := newPacket(t, parameters...)
	p.Body = d.xid.Append(nil)
	return p
}

func (d *xaDriver) Begin() error {
	d.xid.Format++
	reply, err := d.do(d.named(openmq.StartTransaction, "XAFlags", 0))
	d.tx, d.acked = long(reply, "TransactionID"), nil
	return err
}

// prepare sends END and PREPARE at once, so that a delayed connection holds both.
func (d *xaDriver) prepare(onePhase bool) error {
	d.tx = 0
	d.exchange(d.ask(d.named(openmq.EndTransaction, "XAFlags", openmq.XASuccess)))
	_, err := d.call(d.named(openmq.PrepareTransaction, "XAOnePhase", onePhase))
	if failure := (statusError{}); errors.As(err, &failure) && strings.Contains(failure.reason, "was rolled back") {
		return gatewaytest.ErrRolledBack
	}
	return err
}

func (d *xaDriver) Prepare(string) error { return d.prepare(false) }

func (d *xaDriver) Commit() error {
	if err := d.prepare(true); err != nil {
		return err
	}
	return d.doAll(d.named(openmq.CommitTransaction, "XAFlags", 0, "XAOnePhase", true))
}

func (d *xaDriver) Rollback() error {
	d.tx = 0
	return d.doAll(d.named(openmq.EndTransaction, "XAFlags", openmq.XASuccess), d.named(openmq.RollbackTransaction))
}

// Resolve decides the one branch that a recovery scan finds.
func (d *xaDriver) Resolve(_ string, commit bool) error {
	found, err := d.do(newPacket(openmq.RecoverTransaction, "XAFlags", openmq.XAStartScan))
	if err != nil {
		return err
	}
	decision := newPacket(openmq.RollbackTransaction)
	if commit {
		decision = newPacket(openmq.CommitTransaction, "XAFlags", 0)
	}
	decision.Body = found.Body
	return d.doAll(decision)
}

// LastOutcome asks as the client does after an unanswered PREPARE.
func (d *xaDriver) LastOutcome() (command.TxOutcome, error) {
	reply, err := d.call(d.named(openmq.VerifyTransaction, "TransactionID", int64(0)))
	var failure statusError
	switch state := stateIn(reply); {
	case state == stateCommitted:
		return command.TxCommitted, err
	case state == stateRolledBack, errors.As(err, &failure) && failure.status == openmq.StatusNotFound:
		return command.TxRolledBack, nil
	default:
		return command.TxUnknown, fmt.Errorf("state %d: %w", state, err)
	}
}

// The client would repeat its request for ever after the status "conflict".
func TestStartOfAnOpenBranchFailsForGood(t *testing.T) {
	t.Parallel()
	p := connect(t, newBroker(t))
	start := newPacket(openmq.StartTransaction, "XAFlags", 0)
	start.Body = openmq.Xid{Global: []byte("twice")}.Append(nil)
	p.must(start)
	p.refused(start, openmq.StatusError, "has already been started")
}

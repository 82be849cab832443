package config

import "time"

// Timeouts limit how long clients may hold resources without using them. Zero selects the default, except in
// DrainTime.
type Timeouts struct {
	// IdleTimeout is how long an AMQP or Open MQ client, or any client's host, may show no sign of life.
	IdleTimeout time.Duration
	// TxIdleTimeout is the longest pause after an operation of a transaction.
	TxIdleTimeout time.Duration
	// TxTimeout is the longest time from a transaction's first operation to its commit.
	TxTimeout time.Duration
	// DrainTime is how long a stopping node lets its clients finish the messages that they hold. With 0 it does not wait.
	DrainTime time.Duration
}

// minTxTimeout leaves a transaction time for a few round trips.
const minTxTimeout = 100 * time.Millisecond

func (t Timeouts) check() (faults []error) {
	for _, x := range []struct {
		flag  string
		value time.Duration
	}{{"tx-idle-timeout", t.TxIdleTimeout}, {"tx-timeout", t.TxTimeout}} {
		if x.value != 0 && x.value < minTxTimeout {
			faults = append(faults, Fault(x.flag, x.value.String(), "too short", "100ms or more, such as 5m"))
		}
	}
	if t.IdleTimeout != 0 && (t.IdleTimeout < time.Second || t.IdleTimeout > 24*time.Hour) {
		faults = append(faults, Fault("idle-timeout", t.IdleTimeout.String(), "out of range", "1s to 24h"))
	}
	if t.DrainTime < 0 || t.DrainTime > time.Hour {
		faults = append(faults, Fault("drain-time", t.DrainTime.String(), "out of range", "0 to 1h"))
	}
	return faults
}

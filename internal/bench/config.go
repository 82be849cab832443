package bench

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"

	"github.com/oncemq/oncemq"
)

// ErrConfig is wrapped by Validate's errors.
var ErrConfig = errors.New("oncemq: wrong bench setting")

// Config describes a benchmark and the cluster that it runs against.
type Config struct {
	// URLs is the address list for clients.
	URLs string
	// Admin has the nodes' admin addresses as host:port. Raw needs the leader's among them.
	Admin []string
	// Login has the clients' credentials and TLS settings. If it is nil, they connect anonymously.
	Login *oncemq.Config
	// Queue is the queue to use. Transfer moves its messages to the queue with the suffix ".to".
	Queue string
	// Connections is how many connections share the load.
	Connections int
	// Sessions is the total number of sessions that work at once in Recv, Tx and Transfer.
	Sessions int
	// Outstanding is the total number of sends in flight for Send, and the number of writers for Raw.
	Outstanding int
	// Subscribers is the number of subscriptions for FanOut.
	Subscribers int
	// Size is the size of a message's body, or of a raw command's payload, in bytes.
	Size int
	// Batch is the number of sends in each transaction of Tx. Spread is the number of queues that Send uses in
	// turn, through the anonymous relay. For both, 0 means 1.
	Batch, Spread int
	// Rate is the total number of operations to start per second. If it is 0, they run as fast as possible.
	Rate int
	// Watch, if not nil, is called with the run's Meter when the warm-up begins.
	Watch func(*Meter)
	// Duration is the measured time, which follows a warm-up of half a second.
	Duration time.Duration
}

// bounded is a flag's value with its allowed range.
type bounded struct {
	flag            string
	value, low, max int
}

// within returns an error for the first value that is out of its range.
func within(values ...bounded) error {
	for _, v := range values {
		if v.value < v.low || v.value > v.max {
			return fmt.Errorf("%w: --%s %d: allowed: %d to %d", ErrConfig, v.flag, v.value, v.low, v.max)
		}
	}
	return nil
}

// Validate returns an ErrConfig that names the first invalid value and its allowed range.
func (c Config) Validate() error {
	err := within(
		bounded{"connections", c.Connections, 1, 10_000},
		bounded{"sessions", c.Sessions, 1, 10_000},
		bounded{"outstanding", c.Outstanding, 1, 4096},
		bounded{"size", c.Size, 0, 1 << 20},
		bounded{"batch", c.Batch, 0, 100_000},
		bounded{"queues", c.Spread, 0, 10_000},
		bounded{"rate", c.Rate, 0, 100_000_000},
	)
	if err != nil {
		return err
	}
	if c.Duration < 100*time.Millisecond || c.Duration > 10*time.Minute {
		return fmt.Errorf("%w: --duration %v: allowed: 100ms to 10m", ErrConfig, c.Duration)
	}
	return nil
}

// Body returns a new message body of random bytes, which no disk or broker can compress.
func Body(size int) []byte {
	body := make([]byte, size)
	_, _ = rand.Read(body) // never fails
	return body
}

// callTimeout limits one call. It is longer than any failover.
const callTimeout = 30 * time.Second

// clients are the connections of one run.
type clients []*oncemq.Client

// dial opens n connections, all to the first address that answers.
func dial(ctx context.Context, urls string, login *oncemq.Config, n int) (cs clients, err error) {
	for range n {
		call, cancel := context.WithTimeout(ctx, callTimeout)
		c, err := oncemq.Dial(call, urls, login)
		cancel()
		if err != nil {
			cs.close()
			return nil, fmt.Errorf("connecting to %s: %w", urls, err)
		}
		cs = append(cs, c)
	}
	return cs, nil
}

func (cs clients) close() {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	for _, c := range cs {
		_ = c.Close(ctx) // a failure to close does not affect the measurement
	}
}

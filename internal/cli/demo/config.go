package demo

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/oncemq/oncemq/internal/input"
)

// Config says what to run.
type Config struct {
	// Binary is the oncemq executable.
	Binary string
	// Dir holds data and logs of the nodes; empty: a new temporary directory. It must
	// be empty or not exist. It is removed when every check passed.
	Dir string
	// Nodes is 3 or 5; 0 means 3. With five, every event hits two nodes at once.
	Nodes int
	// Duration is how long orders are produced.
	Duration time.Duration
	// Seed chooses the events.
	Seed uint64
	// Rate is the number of orders a second, at most: a backlog holds producers back.
	Rate int
	// Live draws a picture for a terminal, in the place of a line a second.
	Live bool
	// Page is the loopback address of the live page, in which port 0 means any; empty: no page.
	Page string
	// KillMin and KillMax bound the time between two events.
	KillMin, KillMax time.Duration
	// NoKill leaves the events out.
	NoKill bool
	// SafetyOff runs the nodes with --safety off.
	SafetyOff bool
	// Database is the URL of a PostgreSQL for the ledger, or LocalDatabase; empty: none.
	Database string
}

// ErrConfig is wrapped by Validate's errors.
var ErrConfig = errors.New("oncemq: wrong demo setting")

// Validate says which value is wrong, why, and what is allowed.
func (c Config) Validate() error {
	switch {
	case c.Nodes != 0 && c.Nodes != 3 && c.Nodes != 5:
		return fmt.Errorf("%w: --nodes %d: allowed: 3 or 5", ErrConfig, c.Nodes)
	case c.Duration < time.Second || c.Duration > 24*time.Hour:
		return fmt.Errorf("%w: --duration %v: allowed: 1s to 24h", ErrConfig, c.Duration)
	case c.Rate < 1 || c.Rate > 100_000:
		return fmt.Errorf("%w: --rate %d: allowed: 1 to 100000 orders a second", ErrConfig, c.Rate)
	case c.Database != "" && c.Database != LocalDatabase && !strings.HasPrefix(c.Database, "postgres://") && !strings.HasPrefix(c.Database, "postgresql://"):
		return fmt.Errorf("%w: --database: allowed: postgres://USER@HOST/NAME, or %s for one that the demo starts", ErrConfig, LocalDatabase)
	case c.KillMin < 100*time.Millisecond || c.KillMax < c.KillMin:
		return fmt.Errorf("%w: --kill-every %v-%v: allowed: a range such as 3s-5s, with a minimum of at least 100ms",
			ErrConfig, c.KillMin, c.KillMax)
	}
	return nil
}

// ParseKillEvery reads "3s-5s" or "4s".
func ParseKillEvery(text string) (low, high time.Duration, err error) {
	a, b, ok := strings.Cut(input.Clean(text), "-")
	if !ok {
		b = a
	}
	low, errLow := input.Duration(a)
	high, errHigh := input.Duration(b)
	if err := cmp.Or(errLow, errHigh); err != nil {
		return 0, 0, fmt.Errorf("%w: --kill-every %q: %w; a range has a unit at both ends, as in 3s-5s",
			ErrConfig, text, err)
	}
	return low, high, nil
}

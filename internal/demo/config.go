package demo

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/oncemq/oncemq/internal/input"
)

// Config holds the settings of a run.
type Config struct {
	// Binary is the oncemq executable.
	Binary string
	// Dir receives the nodes' data and logs. It must be empty or not exist, and is cleaned up if all checks
	// pass. The default is a new temporary directory.
	Dir string
	// Nodes is 3 or 5; 0 means 3. With five, every event hits two nodes at once.
	Nodes int
	// Duration is how long orders are produced.
	Duration time.Duration
	// Seed chooses the events.
	Seed uint64
	// Rate limits the orders per second. A backlog slows the producers further.
	Rate int
	// Live redraws a dashboard on the terminal, instead of printing a line per second.
	Live bool
	// Page is the loopback address of the live page, or empty for no page. Port 0 chooses a free port.
	Page string
	// KillMin and KillMax bound the time between two events.
	KillMin, KillMax time.Duration
	// NoKill disables the events.
	NoKill bool
	// SafetyOff runs the nodes with --safety off.
	SafetyOff bool
	// Database, if set, puts the ledger in PostgreSQL. It is a URL or LocalDatabase.
	Database string
}

// ErrConfig is wrapped by Validate's errors.
var ErrConfig = errors.New("oncemq: wrong demo setting")

// Validate returns an error that names the first wrong setting and its allowed values.
func (c Config) Validate() error {
	switch {
	case c.Nodes != 0 && c.Nodes != 3 && c.Nodes != 5:
		return fmt.Errorf("%w: --nodes %d: allowed: 3 or 5", ErrConfig, c.Nodes)
	case c.Duration < time.Second || c.Duration > 24*time.Hour:
		return fmt.Errorf("%w: --duration %v: allowed: 1s to 24h", ErrConfig, c.Duration)
	case c.Rate < 1 || c.Rate > 100_000:
		return fmt.Errorf("%w: --rate %d: allowed: 1 to 100000 orders a second", ErrConfig, c.Rate)
	case c.Database != "" && c.Database != LocalDatabase && !strings.HasPrefix(c.Database, "postgres://") &&
		!strings.HasPrefix(c.Database, "postgresql://"):
		return fmt.Errorf("%w: --database: allowed: postgres://USER@HOST/NAME, or %s for one that the demo starts",
			ErrConfig, LocalDatabase)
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

package demo

import (
	"fmt"
	"io"
	"time"
)

// Result is the summary of a run; its JSON is the last line of `oncemq demo --json`.
type Result struct {
	Kills           int    `json:"kills"`
	Pauses          int    `json:"pauses"`
	Isolations      int    `json:"isolations,omitempty"` // only the live page causes them
	Sent            int    `json:"sent"`
	Committed       int    `json:"committed"` // transactions
	RolledBack      int    `json:"rolled_back"`
	Unknown         int    `json:"unknown"` // calls that returned an unknown outcome
	Lost            int    `json:"lost"`
	Duplicated      int    `json:"duplicated"`
	DeadLettered    int    `json:"dead_lettered"`
	OrderViolations int    `json:"order_violations"`
	LedgerSum       int64  `json:"ledger_sum"`
	Failover        Millis `json:"failover_ms"`
	HomeFailover    Millis `json:"client_node_failover_ms"`
	Pause           Millis `json:"pause_ms"`
	// Database is nil for a run without a database.
	Database *DatabaseResult `json:"database,omitempty"`
}

// result combines the counts, the verdict and the measured times.
func (d *Demo) result(v *Verdict) Result {
	c, now := d.checker.Counts(), time.Now()
	var database *DatabaseResult
	if d.ledger != nil {
		database = &d.ledger.result
	}
	return Result{
		Database: database, Isolations: int(d.isolations.Load()),
		Kills: int(d.kills.Load()), Pauses: int(d.pauses.Load()),
		Sent: c.Sent, Committed: c.Committed, RolledBack: c.RolledBack, Unknown: c.Unknown,
		Lost: len(v.Lost), Duplicated: len(v.Duplicated), DeadLettered: len(v.DeadLettered),
		OrderViolations: len(v.OrderViolations), LedgerSum: v.LedgerSum,
		Failover:     d.watch.times(watchFailover, now),
		HomeFailover: d.watch.times(watchWorkersNode, now),
		Pause:        d.watch.times(watchPause, now),
	}
}

// WriteTo writes the summary as text.
func (r Result) WriteTo(w io.Writer) (int64, error) {
	times := func(m Millis) string {
		if m.N == 0 {
			return "none"
		}
		return fmt.Sprintf("%d times: min %d, median %d, max %d ms", m.N, m.Min, m.Median, m.Max)
	}
	rows, isolations := "", ""
	if r.Isolations > 0 {
		isolations = fmt.Sprintf("   isolations %d", r.Isolations)
	}
	if db := r.Database; db != nil {
		rows = fmt.Sprintf("   rows %d   bookkeeper kills %d, PostgreSQL kills %d",
			db.Rows, db.BookkeeperKills, db.Kills)
	}
	n, err := fmt.Fprintf(w, `
kills %d   pauses %d%s
sent %d   committed %d   rolled back %d   unknown %d
LOST %d   DUPLICATED %d   dead-lettered %d   out of order %d
ledger sum: %d (must be 0)%s
leader killed, next commit          %s
worker's node killed, next commit   %s
worker's node paused, next commit   %s
`, r.Kills, r.Pauses, isolations, r.Sent, r.Committed, r.RolledBack, r.Unknown,
		r.Lost, r.Duplicated, r.DeadLettered, r.OrderViolations,
		r.LedgerSum, rows, times(r.Failover), times(r.HomeFailover), times(r.Pause))
	return int64(n), err
}

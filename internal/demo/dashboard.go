package demo

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"
)

// dashboard is the live display that a terminal shows below the event lines.
type dashboard struct {
	text      string
	rates     []int // the commits in each of the last refresh intervals
	committed int
}

const (
	drawEvery  = 500 * time.Millisecond
	curveWidth = 60
)

// erase returns the escape sequence that removes the dashboard from the screen.
func (p *dashboard) erase() string {
	if p.text == "" {
		return ""
	}
	return fmt.Sprintf("\x1b[%dF\x1b[J", strings.Count(p.text, "\n"))
}

// draw refreshes the dashboard.
func (d *Demo) draw(ctx context.Context) {
	var b strings.Builder
	b.WriteString("\x1b[?7l\n") // disables wrapping, because erase counts lines
	for _, n := range d.cluster.Nodes() {
		call, cancel := context.WithTimeout(ctx, drawEvery/3)
		st, err := n.Status(call)
		look := "36m● " + st.Role
		switch {
		case call.Err() != nil:
			look = "33m◌ silent"
		case err != nil:
			look = "31m✖ down"
		case st.Leader == st.Node:
			look = "32m★ leader"
		}
		cancel()
		fmt.Fprintf(&b, "  node %d  \x1b[%-19s\x1b[0m%s\n", n.ID, look, strings.Repeat(" ◂ worker", len(d.workersOn(n))))
	}
	c, p := d.checker.Counts(), &d.dashboard
	rate, duration := c.Committed-p.committed, d.cfg.Duration+d.controls.get().extended
	p.rates, p.committed = append(p.rates[max(0, len(p.rates)-curveWidth+1):], rate), c.Committed
	b.WriteString("\n  ")
	for _, r := range p.rates {
		b.WriteRune([]rune("▁▂▃▄▅▆▇█")[max(0, r)*7/max(1, slices.Max(p.rates))])
	}
	fmt.Fprintf(&b, " %d commits/s\n  sent %d   committed %d   \x1b[1mDUPLICATED %d\x1b[0m   "+
		"out of order %d   unknown %d\n",
		rate*int(time.Second/drawEvery), c.Sent, c.Committed, c.Duplicated, c.Violations, c.Unknown)
	fmt.Fprintf(&b, "  kills %d   pauses %d   last failover %.2f s   p99 %.1f ms   %v of %v\n\x1b[?7h", d.kills.Load(),
		d.pauses.Load(),
		d.watch.last().Seconds(), d.latency.take99().Seconds()*1000,
		min(duration, time.Since(d.begun).Round(time.Second)), duration)
	if d.page != nil {
		fmt.Fprintf(&b, "\x1b[?7l  live page: %s\n\x1b[?7h", d.page.url())
	}
	d.show(b.String())
}

// show replaces the dashboard's text on the screen.
func (d *Demo) show(text string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	fmt.Fprint(d.out, d.dashboard.erase()+text)
	d.dashboard.text = text
}

package demo

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"
)

// picture is what a terminal shows below the lines that have gone by, in the place of the line of each second.
type picture struct {
	text      string
	rates     []int // commits between two drawings, the last ones
	committed int
}

const (
	drawEvery  = 500 * time.Millisecond
	curveWidth = 60
)

// erase is what takes the picture off the screen.
func (p *picture) erase() string {
	if p.text == "" {
		return ""
	}
	return fmt.Sprintf("\x1b[%dF\x1b[J", strings.Count(p.text, "\n"))
}

// draw shows the picture as of now.
func (d *Demo) draw(ctx context.Context) {
	var b strings.Builder
	b.WriteString("\x1b[?7l\n") // a line that wrapped wouldn't be erased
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
		fmt.Fprintf(&b, "  node %d  \x1b[%-19s\x1b[0m%s\n", n.ID, look, strings.Repeat(" ◂ worker", len(d.residents(n))))
	}
	c, p := d.checker.Counts(), &d.picture
	rate, duration := c.Committed-p.committed, d.cfg.Duration+d.controls.get().extended
	p.rates, p.committed = append(p.rates[max(0, len(p.rates)-curveWidth+1):], rate), c.Committed
	b.WriteString("\n  ")
	for _, r := range p.rates {
		b.WriteRune([]rune("▁▂▃▄▅▆▇█")[max(0, r)*7/max(1, slices.Max(p.rates))])
	}
	fmt.Fprintf(&b, " %d commits/s\n  sent %d   committed %d   \x1b[1mDUPLICATED %d\x1b[0m   out of order %d   unknown %d\n", rate*int(time.Second/drawEvery), c.Sent, c.Committed, c.Duplicated, c.Violations, c.Unknown)
	fmt.Fprintf(&b, "  kills %d   pauses %d   last failover %.2f s   p99 %.1f ms   %v of %v\n\x1b[?7h", d.kills.Load(), d.pauses.Load(),
		d.watch.last().Seconds(), d.latency.take99().Seconds()*1000,
		min(duration, time.Since(d.begun).Round(time.Second)), duration)
	if d.page != nil {
		fmt.Fprintf(&b, "\x1b[?7l  live page: %s\n\x1b[?7h", d.page.url())
	}
	d.show(b.String())
}

// show puts another picture in the place of the last one.
func (d *Demo) show(text string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	fmt.Fprint(d.out, d.picture.erase()+text)
	d.picture.text = text
}

package cli

import (
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/config"
)

func switchoverCommand() *cobra.Command {
	var timeout time.Duration
	c := onCluster("switchover SITE", `Move the votes and the clients to a site, and make the other one the standby
Nothing is lost, and the outcomes of earlier transactions stay known. Both sites must be up. The
cluster completes a switchover by itself, also after a crash or after --timeout. It is safe to
repeat the command. To call a switchover off, or to go back, name the other site.`,
		func(c *call) error {
			if err := tell(c, adminapi.SwitchOver(adminapi.SwitchoverBody{Site: c.args[0]})); err != nil {
				return err
			}
			cl, err := c.awaitSite(c.args[0], 0, timeout)
			if err != nil {
				return err
			}
			return c.printResult(cl, "the site %s is active, and node %d leads%s",
				cl.Site, cl.Leader, cl.Names().Legend(cl.Leader))
		})
	c.Flags().DurationVar(&timeout, "timeout", 10*time.Minute, "how long to wait")
	return c
}

// awaitSite waits until a site has all votes and all clients, on the given timeline or a later one.
func (c *call) awaitSite(site string, timeline uint16, timeout time.Duration) (adminapi.Cluster, error) {
	defer waiting(c.ErrOrStderr(), func() string { return "the site " + site + " to take over" })()
	pending := func(m adminapi.Member) bool { return m.Site != site && (m.Role == "voter" || m.Connections > 0) }
	for end := time.Now().Add(timeout); ; {
		cl, err := ask(c, adminapi.GetCluster())
		switch status := adminapi.StatusOf(err); {
		case status != 0 && status != http.StatusServiceUnavailable: // a node that reopens its data does not answer
			return cl, err
		case err != nil || cl.Timeline < timeline:
		case cl.Site != site:
			return cl, fmt.Errorf("the site %s was made active in the meantime", cl.Site)
		case !slices.ContainsFunc(cl.Members, pending):
			return cl, nil
		}
		if time.Now().After(end) {
			return cl, fmt.Errorf(`the site %s hasn't taken over after %s; it keeps trying, see "oncemq cluster status"`,
				site, timeout)
		}
		if !sleep(c.Context(), pollEvery) {
			return cl, c.Context().Err()
		}
	}
}

func promoteCommand() *cobra.Command {
	var timeout time.Duration
	c := onCluster("promote", `Make the standby site active after the other site is lost
Run it on a standby's machine, with -c. It picks the standby with the most data, and prints what
may be lost. It then asks on a terminal; elsewhere it changes nothing without --yes.

The cluster starts a new timeline, so earlier transactions report Expired. A node of the old site
stops for good when it reaches the promoted one. Until then it may still serve clients, so fence
it first.`,
		func(c *call) error { return promote(c, timeout) })
	c.Flags().DurationVar(&timeout, "timeout", 10*time.Minute, "how long to wait until the site serves")
	return destructive(c)
}

func promote(c *call, timeout time.Duration) error {
	p, err := ask(c, adminapi.PlanPromotion())
	if err != nil {
		return err
	}
	if c.is("dry-run") {
		return c.printResult(p, "%s", strings.TrimSpace(promotionText(&p)))
	}
	_, _ = io.WriteString(c.ErrOrStderr(), promotionText(&p))
	if !c.is("yes") && !c.willConfirm() {
		return fmt.Errorf("%w: nothing was changed; fence the other site, then run again with --yes", config.ErrUsage)
	}
	if err := c.confirm("Promote the site %s?", p.Site); err != nil {
		return err
	}
	if p, err = ask(c, adminapi.PromoteSite()); err != nil {
		return err
	}
	if _, err := c.awaitSite(p.Site, p.Timeline, timeout); err != nil {
		return err
	}
	return c.printResult(p, "the site %s is active on timeline %d, with the data of %s", p.Site, p.Timeline, p.Name)
}

// promotionText tells the operator what a promotion keeps and what it may lose.
func promotionText(p *adminapi.Promotion) string {
	text := fmt.Sprintf("The site %s would start timeline %d with the data of %s, up to entry %d.\n"+
		"Whatever the other site has confirmed after %s (%s ago) is lost.\n",
		p.Site, p.Timeline, p.Name, p.Entry, p.Newest.Local().Format("2006-01-02 15:04:05.000 MST"),
		time.Since(p.Newest).Round(time.Second))
	if p.Lag == nil {
		text += fmt.Sprintf("%s has had no report of its lag since it started.\n", p.Name)
	} else {
		text += fmt.Sprintf("%s last heard a leader %.0fs ago, and was then %.1fs and %d bytes behind.\n",
			p.Name, p.SilentSeconds, p.Lag.Seconds, p.Lag.Bytes)
	}
	for _, u := range p.Unreachable {
		text += fmt.Sprintf("%s may have more data, which it would set aside. It did not answer: %s\n", u.Name, u.Error)
	}
	return text + "Asking for the outcome of an earlier transaction will give Expired.\n" +
		"Bridges from and to this cluster will halt until you run oncemq bridge reset.\n"
}

// lagText returns a member's entry in the column LAG.
func lagText(l *adminapi.Lag) string {
	if l == nil {
		return ""
	}
	if l.Unknown {
		return "unknown"
	}
	return fmt.Sprintf("%.1fs/%s", l.Seconds, byteSize(uint64(l.Bytes)))
}

package cli

import (
	"fmt"
	"io"
	"math/bits"
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/admin/attention"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/input"
)

// memberRow is a member as a table shows it.
type memberRow struct {
	adminapi.Member
	State   string `json:"state"`
	Clients string `json:"clients"`
	Lag     string `json:"lag"`
	Memory  string `json:"memory"`
	Disk    string `json:"disk"`
	Version string `json:"version"`
}

// memberColumns returns the columns of "cluster status". withSites is for a cluster with members outside the main site.
func memberColumns(withSites bool) columns {
	f := adminapi.FieldsOf[memberRow]()
	first := []any{&f.Node, &f.Name, &f.Role, &f.State}
	if withSites {
		first = []any{&f.Node, &f.Name, &f.Site, &f.Role, &f.State, &f.Lag}
	}
	return columnsOf(append(first, &f.Connections, &f.Peer, &f.Clients, &f.Memory, &f.Disk)...).
		andWide(&f.Level, &f.Added, &f.Version)
}

func (c *call) writeMembers(out io.Writer, cl *adminapi.Cluster, resources []adminapi.Resources, shown columns) error {
	var rows []memberRow
	for _, m := range cl.Members {
		row := memberRow{Member: m, State: stateOf(&m, cl.Leader, resources), Clients: clientsOf(&m), Lag: lagText(m.Lag)}
		for _, r := range resources {
			if r.Node == m.Node {
				row.Memory, row.Version = shareOf(r.MemoryUsed, r.MemoryLimit), r.Version
				row.Disk = shareOf(r.DiskTotal-r.DiskFree, r.DiskTotal)
			}
		}
		rows = append(rows, row)
	}
	return c.writeTable(out, viaJSON[[]object](rows), shown)
}

// shareOf formats two sizes in bytes as "used/total". It returns "" if the total is unknown.
func shareOf(used, total uint64) string {
	if total == 0 {
		return ""
	}
	return byteSize(used) + "/" + byteSize(total)
}

func byteSize(n uint64) string {
	power := min(max(bits.Len64(n)-1, 0)/10, 4)
	unit := []string{"B", "KiB", "MiB", "GiB", "TiB"}[power]
	return fmt.Sprintf("%.1f%s", float64(n)/float64(uint64(1)<<(10*power)), unit)
}

func clusterStatus(c *call) error {
	cl, err := ask(c, adminapi.GetCluster())
	if err != nil {
		return c.withOwnView(err)
	}
	// The error is ignored: the members are worth showing without their resources, and an older node lacks the
	// route.
	resources, _ := list(c, adminapi.ListClusterResources())
	status, err := ask(c, adminapi.GetStatus())
	if err != nil {
		return err
	}
	problems := c.stoppedWork()
	answer := struct {
		adminapi.Cluster
		Resources []adminapi.Resources `json:"resources,omitempty"`
		Alarms    []string             `json:"alarms,omitempty"`
		Attention []attention.Concern  `json:"attention,omitempty"`
	}{cl, resources, slices.Concat(status.Alarms, status.PeerAlarms), problems}
	return show(c.Command, answer, func(out io.Writer) error {
		if c.text("output") == "name" {
			return c.writeMembers(out, &cl, nil, columnsOf(&adminapi.FieldsOf[memberRow]().Name))
		}
		names := cl.Names()
		_, _ = fmt.Fprintf(out, "cluster %s, timeline %d, leader %d, feature level %d%s\n",
			cl.ID, cl.Timeline, cl.Leader, cl.Level, names.Legend(cl.Leader))
		if cl.Supported > cl.Level {
			fmt.Fprintf(out, "every member supports feature level %d; \"oncemq cluster finalize\" enables it, "+
				"after which you cannot downgrade\n", cl.Supported)
		}
		elsewhere := func(m adminapi.Member) bool { return m.Site != "" && m.Site != command.MainSite }
		withSites := slices.ContainsFunc(cl.Members, elsewhere)
		if withSites {
			_, _ = fmt.Fprintf(out, "the active site is %s\n", cl.Site)
		}
		if err := c.writeMembers(out, &cl, resources, memberColumns(withSites)); err != nil {
			return err
		}
		if missing := status.Missing(); missing != "" {
			_, _ = fmt.Fprintln(out, missing)
		}
		for _, alarm := range answer.Alarms {
			legend := names.Legend(status.Node)
			_, _ = fmt.Fprintf(out, "node %d reports: %s%s\n", status.Node, strings.TrimSuffix(alarm, legend), legend)
		}
		for _, t := range cl.Tokens {
			replace := ""
			if t.Replace != 0 {
				replace = fmt.Sprintf(" (replaces node %d)", t.Replace)
			}
			_, _ = fmt.Fprintf(out, "unused join token%s, valid until %s%s\n",
				replace, input.MomentText(t.Expires), names.Legend(t.Replace))
		}
		c.writeAttention(out, problems, 20)
		return nil
	})
}

// stateOf returns a member's entry in the column STATE.
func stateOf(m *adminapi.Member, leader uint64, resources []adminapi.Resources) string {
	s := "down"
	switch {
	case m.Up && m.Node == leader:
		s = "leads"
	case m.Up:
		s = "up"
	}
	if adminapi.IsDrained(resources, m.Node) {
		s += ", drained"
	}
	if m.Leaving {
		s += ", leaving"
	}
	return s
}

// clientsOf returns a member's client URLs.
func clientsOf(m *adminapi.Member) string {
	var urls []string
	if m.AMQP != "" {
		urls = append(urls, "amqp://"+m.AMQP)
	}
	if m.AMQPS != "" {
		urls = append(urls, "amqps://"+m.AMQPS)
	}
	return strings.Join(urls, " ")
}

package diagnose

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/input"
)

// Check implements [admin.Diagnoses].
func (Service) Check(ctx context.Context, from adminapi.Source, check adminapi.Check) adminapi.Finding {
	run := checks[check.Name]
	if run == nil {
		return Failed(check.Name, fmt.Errorf("there is no check %q", check.Name))
	}
	f, err := run(ctx, from, check)
	if err != nil {
		return Failed(check.Name, err)
	}
	f.Check = check.Name
	return f
}

var checks = map[string]func(context.Context, adminapi.Source, adminapi.Check) (adminapi.Finding, error){
	"ready": checkReady, "node": checkNode, "cluster": checkCluster,
	"cert": checkCert, "disk": checkDisk, "queue": checkQueue, "standby": checkStandby,
}

// Failed returns the finding of a check that ended with err. It is critical if the node answered that the subject is
// missing or unavailable. Otherwise the subject's health is unknown.
func Failed(check string, err error) adminapi.Finding {
	f := adminapi.Finding{Check: check, Status: adminapi.CheckUnknown, Text: err.Error(), Values: values{}}
	if status := adminapi.StatusOf(err); status == http.StatusNotFound || status >= http.StatusServiceUnavailable {
		f.Status = adminapi.CheckCritical
	}
	return f
}

type values = map[string]float64

func finding(critical bool, measured values, format string, args ...any) adminapi.Finding {
	f := adminapi.Finding{Status: adminapi.CheckOK, Text: fmt.Sprintf(format, args...), Values: measured}
	if critical {
		f.Status = adminapi.CheckCritical
	}
	return f
}

// checkReady, like checkNode, counts a node that does not answer as critical rather than unknown.
func checkReady(ctx context.Context, from adminapi.Source, _ adminapi.Check) (adminapi.Finding, error) {
	if err := adminapi.CheckReady().Run(ctx, from); err != nil {
		return finding(true, values{}, "%v", err), nil
	}
	return finding(false, values{}, "the node is ready"), nil
}

func checkNode(ctx context.Context, from adminapi.Source, _ adminapi.Check) (adminapi.Finding, error) {
	if err := adminapi.CheckLive().Run(ctx, from); err != nil {
		return finding(true, values{}, "%v", err), nil
	}
	st, err := adminapi.GetStatus().Do(ctx, from)
	f := finding(len(st.Alarms) > 0 || st.Recovering != "", values{"alarms": float64(len(st.Alarms))},
		"node %d, %s, %s: %s", st.Node, st.Role, st.Version,
		cmp.Or(st.Recovering, strings.Join(st.Alarms, "; "), "no alarm"))
	if legend := (adminapi.Names{st.Node: st.Name}).Legend(st.Node); !strings.HasSuffix(f.Text, legend) {
		f.Text += legend
	}
	if missing := st.Missing(); missing != "" {
		f.Text += "; " + missing
	}
	return f, err
}

func checkCert(ctx context.Context, from adminapi.Source, check adminapi.Check) (adminapi.Finding, error) {
	st, err := adminapi.GetStatus().Do(ctx, from)
	if err != nil || len(st.Certificates) == 0 {
		return finding(false, values{}, "the node has no certificate"), err
	}
	first := slices.MinFunc(st.Certificates, func(a, b adminapi.Certificate) int { return a.Expires.Compare(b.Expires) })
	left := time.Until(first.Expires).Round(time.Second)
	return finding(left.Hours() < 24*float64(check.Days), values{"left_seconds": left.Seconds()},
		"the next certificate to expire is for %s, at %s", first.For, input.MomentText(first.Expires)), nil
}

func checkDisk(ctx context.Context, from adminapi.Source, check adminapi.Check) (adminapi.Finding, error) {
	st, err := adminapi.GetStatus().Do(ctx, from)
	free, total := st.Capacity.DiskFree, st.Capacity.DiskTotal
	return finding(st.Capacity.Disk != "ok" || free*100 < total*check.MinFree, values{"free_bytes": float64(free)},
		"%d of %d MiB are free", free>>20, total>>20), err
}

func checkCluster(ctx context.Context, from adminapi.Source, _ adminapi.Check) (adminapi.Finding, error) {
	cluster, err := adminapi.GetCluster().Do(ctx, from)
	if err != nil {
		return adminapi.Finding{}, withMissingPeers(ctx, from, err)
	}
	up, down := membersUp(&cluster, false)
	answers, note, err := confirmUp(ctx, from, &cluster, false)
	members, voting := len(cluster.Members), 0
	for _, m := range cluster.Members {
		if m.Role == adminapi.RoleStandby {
			members--
		} else if m.Up && m.Role == "voter" && !m.Leaving {
			voting++
		}
	}
	measured := values{"members": float64(members), "voting": float64(voting)}
	if cluster.Forming != "" {
		return finding(true, measured, "%s", cluster.Forming), err
	}
	tooFew := tooManyDrained(&cluster, answers)
	if tooFew != "" {
		note += "; " + tooFew
	}
	if err == nil && voting > members/2 {
		note += suspensionNote(ctx, from)
	}
	broken, links := linksNote(&cluster, answers, up)
	f := finding(voting < max(members, 1) || tooFew != "" || broken, measured,
		"%d of %d members are up and voting, node %d leads%s%s%s", voting, members, cluster.Leader, note, links, down)
	f.Text = cluster.Names().Explain(f.Text)
	return f, err
}

const undrainAdvice = `run "oncemq cluster undrain" on the drained nodes`

// tooManyDrained returns a sentence if drains leave fewer than two voters for clients, and otherwise "".
func tooManyDrained(cluster *adminapi.Cluster, answers []adminapi.Resources) string {
	switch open := cluster.OpenVoters(answers); {
	case len(open) > 1 || len(open) == len(cluster.OpenVoters(nil)):
		return ""
	case len(open) == 1:
		return fmt.Sprintf("only node %d takes clients: %s", open[0], undrainAdvice)
	default:
		return "no node takes clients: " + undrainAdvice
	}
}

// confirmUp asks either the standbys or the other members, and clears Up for each that does not say that it has caught
// up. The log calls a member up while it fetches a snapshot, and for some seconds after it hangs. The note names those
// members, and the drained ones.
func confirmUp(
	ctx context.Context, from adminapi.Source, cluster *adminapi.Cluster, standbys bool,
) (answers []adminapi.Resources, note string, err error) {
	if !command.MembersReportResources.In(cluster.Level) || cluster.Forming != "" {
		return nil, "", nil // some members may be unable to answer
	}
	all, err := adminapi.ListClusterResources().With(adminapi.WithoutStandbys.If(!standbys)).All(ctx, from)
	for i := range cluster.Members {
		m := &cluster.Members[i]
		caughtUp := func(r adminapi.Resources) bool { return r.Node == m.Node && !r.Behind }
		switch {
		case !m.Up || (m.Role == adminapi.RoleStandby) != standbys:
		case !slices.ContainsFunc(all, caughtUp):
			m.Up = false
			note += fmt.Sprintf("; node %d is still catching up, or does not answer", m.Node)
		case adminapi.IsDrained(all, m.Node):
			note += "; " + cmp.Or(m.Name, fmt.Sprint("node ", m.Node)) + " is drained"
		}
	}
	return all, note, err
}

// checkStandby is also critical if there is no standby.
func checkStandby(ctx context.Context, from adminapi.Source, _ adminapi.Check) (adminapi.Finding, error) {
	cluster, err := adminapi.GetCluster().Do(ctx, from)
	if err != nil {
		return adminapi.Finding{}, err
	}
	up, down := membersUp(&cluster, true)
	answers, note, err := confirmUp(ctx, from, &cluster, true)
	standbys := 0
	current := 0
	drained := 0
	worst := adminapi.Lag{}
	for _, m := range cluster.Members {
		if m.Role != adminapi.RoleStandby {
			continue
		}
		standbys++
		if adminapi.IsDrained(answers, m.Node) {
			drained++
		}
		if m.Lag != nil {
			worst = adminapi.Lag{Seconds: max(worst.Seconds, m.Lag.Seconds), Bytes: max(worst.Bytes, m.Lag.Bytes)}
			if m.Up && !m.Lag.Unknown && m.Lag.Seconds < adminapi.StandbyLagLimit.Seconds() {
				current++
			}
		}
	}
	measured := values{"standbys": float64(standbys), "lag_seconds": worst.Seconds, "lag_bytes": float64(worst.Bytes)}
	if standbys == 0 {
		return finding(true, measured, `the cluster has no standby; "oncemq cluster token --site" admits one`), err
	}
	if drained == standbys {
		note += "; no standby would take clients: " + undrainAdvice
	}
	broken, links := linksNote(&cluster, answers, up)
	f := finding(current < standbys || drained == standbys || broken, measured,
		"%d of %d standbys are up and current; the largest lag is %.1fs, %d bytes%s%s%s",
		current, standbys, worst.Seconds, worst.Bytes, note, links, down)
	f.Text = cluster.Names().Explain(f.Text)
	return f, err
}

func checkQueue(ctx context.Context, from adminapi.Source, check adminapi.Check) (adminapi.Finding, error) {
	q, err := adminapi.GetQueue(check.Queue).Do(ctx, from)
	age := time.Duration(q.Waiting) * time.Second
	tooDeep := check.MaxDepth != nil && q.Depth > *check.MaxDepth
	tooOld := check.MaxAge > 0 && age > check.MaxAge
	tooFewConsumers := uint64(q.Consumers) < check.MinConsumers
	critical := tooDeep || tooOld || tooFewConsumers
	measured := values{"depth": float64(q.Depth), "consumers": float64(q.Consumers), "oldest_seconds": age.Seconds()}
	return finding(critical, measured, "%s has %d messages and %d consumers; the oldest has waited for %v",
		q.Name, q.Depth, q.Consumers, age), err
}

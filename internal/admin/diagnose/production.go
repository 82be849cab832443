package diagnose

import (
	"cmp"
	"context"
	"crypto/x509"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/input"
)

// Production checks whether a cluster is set up for production.
type Production struct {
	// MaxBackupAge and MaxSync limit the age of the last good backup, and a node's median sync time.
	MaxBackupAge, MaxSync time.Duration
	// CertDays is how long every certificate must remain valid.
	CertDays uint64
	// CAs are those that clients trust, or nil if they are unknown. AdminCAs are those for the admin API, or nil.
	CAs, AdminCAs *x509.CertPool
	// Skip names the parts to leave out, from [ProductionParts].
	Skip []string
}

// survey is what the cluster and its nodes have reported.
type survey struct {
	Production
	cluster adminapi.Cluster
	answers []adminapi.Resources
	nodes   []surveyedNode
	silent  []string // the names of the members that have reported no setup
	// unchecked has what each part that has run could not learn, by the part's name.
	unchecked map[string][]string
}

type surveyedNode struct {
	adminapi.Member
	*adminapi.Setup
	*adminapi.Inspection
	memory uint64
}

const (
	votersPart       = "voters"
	certificatesPart = "certificates"
	restartPart      = "restart"
)

// productionParts are in the order of the output. A part returns its faults, and what to print if it has none.
var productionParts = []struct {
	name      string
	asksNodes bool
	run       func(*survey) (faults []string, otherwise string)
}{
	{votersPart, false, (*survey).voters},
	{"addresses", true, (*survey).addresses},
	{certificatesPart, true, (*survey).certificates},
	{"security", true, (*survey).security},
	{"clocks", true, (*survey).clocks},
	{"memory", true, (*survey).memory},
	{"disks", true, (*survey).disks},
	{"backup", false, (*survey).backup},
	{"alarms", true, (*survey).alarms},
	{restartPart, true, (*survey).restart},
}

// ProductionParts returns the names of the check's parts.
func ProductionParts() (names []string) {
	for _, part := range productionParts {
		names = append(names, part.name)
	}
	return names
}

// Check asks every member, including standbys. A part that lacks a member's answer is never OK.
func (p Production) Check(ctx context.Context, from adminapi.Source) adminapi.Finding {
	cluster, err := adminapi.GetCluster().Do(ctx, from)
	if err != nil {
		return Failed("production", withMissingPeers(ctx, from, err))
	}
	answers, err := adminapi.ListClusterResources().With(adminapi.Inspect).All(ctx, from)
	if err != nil {
		return Failed("production", err)
	}
	f := p.survey(cluster, answers).judge()
	f.Advice = productionAdvice(ctx, from, &cluster)
	return f
}

func (p Production) survey(cluster adminapi.Cluster, answers []adminapi.Resources) *survey {
	s := &survey{Production: p, cluster: cluster, answers: answers, unchecked: map[string][]string{}}
	for i := range cluster.Members {
		m := &cluster.Members[i]
		m.Name = cmp.Or(m.Name, fmt.Sprint("node ", m.Node))
		at := slices.IndexFunc(answers, func(r adminapi.Resources) bool { return r.Node == m.Node })
		m.Up = m.Up && at >= 0 && !answers[at].Behind
		if at >= 0 && answers[at].Setup != nil && answers[at].Inspection != nil {
			s.nodes = append(s.nodes, surveyedNode{*m, answers[at].Setup, answers[at].Inspection, answers[at].MemoryLimit})
		} else {
			s.silent = append(s.silent, m.Name)
		}
	}
	return s
}

func (s *survey) judge() adminapi.Finding {
	all := adminapi.Finding{Check: "production", Status: adminapi.CheckOK}
	byStatus := map[string][]string{}
	var unchecked []string
	show := func(name, status string, texts ...string) {
		for _, text := range texts {
			all.Parts = append(all.Parts, adminapi.FindingPart{Check: name, Status: status, Text: text})
		}
	}
	add := func(name, status string, texts ...string) {
		byStatus[status] = append(byStatus[status], name)
		show(name, status, texts...)
	}
	for _, part := range productionParts {
		switch faults, otherwise := part.run(s); {
		case slices.Contains(s.Skip, part.name):
		case len(faults) > 0:
			add(part.name, adminapi.CheckCritical, faults...)
		case part.asksNodes && len(s.silent) > 0:
			add(part.name, adminapi.CheckUnknown, "no report from "+strings.Join(s.silent, ", ")+": start or upgrade it")
		case len(s.unchecked[part.name]) > 0:
			// This leaves the exit status alone, because scripts run the check between the steps of an upgrade.
			unchecked = append(unchecked, part.name)
			show(part.name, adminapi.CheckUnknown, s.unchecked[part.name]...)
		default:
			add(part.name, adminapi.CheckOK, otherwise)
		}
	}
	all.Text = fmt.Sprintf("%d of %d parts pass", len(byStatus[adminapi.CheckOK]), len(productionParts))
	all.Values = values{}
	for _, status := range []string{adminapi.CheckUnknown, adminapi.CheckCritical} {
		names, word := byStatus[status], strings.ToLower(status)
		all.Values[word] = float64(len(names))
		if len(names) > 0 {
			all.Status = status
			all.Text += "; " + word + ": " + strings.Join(names, ", ")
		}
	}
	if len(unchecked) > 0 {
		slices.Reverse(unchecked) // scripts match "not checked: restart"
		all.Text += "; not checked: " + strings.Join(unchecked, ", ")
	}
	if len(s.Skip) > 0 {
		all.Text += "; skipped: " + strings.Join(s.Skip, ", ")
	}
	return all
}

func (s *survey) voters() (faults []string, otherwise string) {
	voters := 0
	for _, m := range s.cluster.Members {
		if m.Role == "voter" && !m.Leaving {
			voters++
		}
		if !m.Up {
			faults = append(faults, m.Name+" is down or behind: start it and let it catch up, or replace it")
		}
	}
	if s.cluster.Forming != "" {
		faults = append(faults, s.cluster.Forming)
	}
	if fault := tooManyDrained(&s.cluster, s.answers); fault != "" {
		faults = append(faults, s.cluster.Names().Explain(fault))
	}
	for _, standbys := range []bool{false, true} {
		up, _ := membersUp(&s.cluster, standbys)
		broken, unchecked := checkLinks(&s.cluster, s.answers, up)
		faults = append(faults, broken...)
		s.unchecked[votersPart] = append(s.unchecked[votersPart], unchecked...)
	}
	if voters < 3 {
		faults = append(faults, "with fewer than three voters, the loss of one stops the cluster: add nodes")
	}
	return faults, fmt.Sprintf("%d voters are up", voters)
}

func isLoopback(address string) bool {
	host, _, err := net.SplitHostPort(address)
	return err == nil && (host == "localhost" || net.ParseIP(host).IsLoopback())
}

func (s *survey) addresses() (faults []string, otherwise string) {
	otherwise = "every node advertises an address to its clients"
	owners := map[string]string{}
	for _, n := range s.nodes {
		for _, setting := range n.Unadvertised {
			faults = append(faults, fmt.Sprintf("%s listens on all interfaces, so some clients cannot fail over to it: "+
				"set %s to the address that they use", n.Name, setting))
		}
		switch address := cmp.Or(n.AMQPS, n.AMQP); {
		case len(n.Unadvertised) > 0:
		case isLoopback(address) && isLoopback(n.Peer):
			otherwise = "the nodes use loopback addresses, which suits only a trial on one machine"
		case address == "" || isLoopback(address):
			faults = append(faults, n.Name+" has no address for clients on other machines: set listen-tls and advertise-tls")
		case owners[address] != "":
			faults = append(faults, fmt.Sprintf("%s and %s both advertise %s, so some clients cannot fail over: "+
				"give each its own address, or skip this part if that is a load balancer", owners[address], n.Name, address))
		default:
			owners[address] = n.Name
		}
	}
	return faults, otherwise
}

func (s *survey) certificates() (faults []string, otherwise string) {
	for _, n := range s.nodes {
		for _, use := range []struct{ name, advice string }{
			{"clients", "set listen-tls, tls-cert and tls-key"},
			{"nodes", `create the cluster with the setting members, or with "oncemq cluster init"`},
		} {
			at := slices.IndexFunc(n.Certificates, func(c adminapi.Certificate) bool { return c.For == use.name })
			if at < 0 {
				faults = append(faults, fmt.Sprintf("%s has no certificate for %s: %s", n.Name, use.name, use.advice))
			} else if end := n.Certificates[at].Expires; s.soon(end) {
				faults = append(faults, fmt.Sprintf("%s's certificate for %s, or a CA above it, is valid only until %s: renew it",
					n.Name, use.name, input.MomentText(end)))
			}
		}
		for _, ca := range n.CAs {
			if s.soon(ca.Expires) && !ca.MaybeUnused {
				faults = append(faults, fmt.Sprintf("%s's CA %s for %s is valid only until %s: renew it, or remove it if unused",
					n.Name, ca.Subject, ca.For, input.MomentText(ca.Expires)))
			}
		}
		if n.UncertifiedHost != "" {
			faults = append(faults, fmt.Sprintf("%s advertises %s, which its certificate does not name: "+
				"add that name to tls-cert, or correct advertise-tls", n.Name, n.UncertifiedHost))
		}
	}
	if len(faults) == 0 { // an expired or missing certificate would be reported twice
		faults, s.unchecked[certificatesPart] = s.checkChains()
	}
	otherwise = fmt.Sprintf("all are valid for at least %d more days", s.CertDays)
	if doubts := s.doubtfulCAs(); len(doubts) > 0 {
		otherwise += ", unless a server still needs " + strings.Join(doubts, ", or ")
	}
	return faults, otherwise
}

// doubtfulCAs describes the CAs that expire soon, and may or may not be in use.
func (s *survey) doubtfulCAs() (all []string) {
	for _, n := range s.nodes {
		for _, ca := range n.CAs {
			if s.soon(ca.Expires) && ca.MaybeUnused {
				all = append(all, fmt.Sprintf("the CA %s for %s after %s", ca.Subject, ca.For, input.MomentText(ca.Expires)))
			}
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

func (s *survey) soon(end time.Time) bool { return time.Until(end).Hours() < 24*float64(s.CertDays) }

func (s *survey) security() (faults []string, otherwise string) {
	for _, n := range s.nodes {
		for _, setting := range n.Insecure {
			faults = append(faults, fmt.Sprintf("%s runs with the unsafe setting %s: remove it", n.Name, setting))
		}
	}
	return faults, "clients must log in, and need TLS from other machines"
}

func (s *survey) clocks() (faults []string, otherwise string) {
	for _, n := range s.nodes {
		for _, alarm := range n.ClockAlarms {
			faults = append(faults, n.Name+": "+alarm)
		}
	}
	return faults, "no clock differs from the others by 5 s"
}

// memory advises three quarters of the machine's, and accepts four fifths, because the kernel keeps some for itself.
func (s *survey) memory() (faults []string, otherwise string) {
	var largest uint64
	for _, n := range s.nodes {
		if n.MachineMemory > 0 && n.memory > n.MachineMemory/5*4 {
			faults = append(faults, fmt.Sprintf("%s may use %d MiB, but its machine or container has %d MiB: "+
				"set memory to %dMiB or less", n.Name, n.memory>>20, n.MachineMemory>>20, (n.MachineMemory/4*3)>>20))
		} else {
			largest = max(largest, n.memory)
		}
	}
	for _, n := range s.nodes {
		if n.memory < largest/4*3 {
			faults = append(faults, fmt.Sprintf("%s may use %d MiB and another node %d MiB, but each holds the whole state: "+
				"give all the same setting memory", n.Name, n.memory>>20, largest>>20))
		}
	}
	return faults, "the setting memory fits each node's machine or container"
}

func (s *survey) disks() (faults []string, otherwise string) {
	var slowest time.Duration
	for _, n := range s.nodes {
		took := time.Duration(n.SyncSeconds * float64(time.Second)).Round(time.Microsecond)
		slowest = max(slowest, took)
		if n.DataInMemory {
			faults = append(faults, n.Name+" has its data on tmpfs or ramfs, which a reboot empties: move it to a disk")
		}
		if took > s.MaxSync {
			faults = append(faults, fmt.Sprintf("%s takes %v for a sync, which is more than %v: "+
				"give its data directory an SSD of its own", n.Name, took, s.MaxSync))
		}
	}
	return faults, fmt.Sprintf("the slowest takes %v for a sync", slowest)
}

func (s *survey) backup() (faults []string, otherwise string) {
	if !command.RecordedBackups.In(s.cluster.Level) {
		return []string{`the cluster records no backups at its feature level: upgrade all nodes, ` +
			`run "oncemq cluster finalize", and create one`}, ""
	}
	if s.cluster.BackupAge == nil {
		return []string{`no good backup is on record: run "oncemq backup create", and schedule it`}, ""
	}
	age := time.Duration(*s.cluster.BackupAge * float64(time.Second))
	text := fmt.Sprintf("the last good backup is %v old", age.Round(time.Second))
	if age > s.MaxBackupAge {
		faults = append(faults, text+`: run "oncemq backup create", and read the log of the timer or job that should`)
	}
	return faults, text
}

func (s *survey) alarms() (faults []string, otherwise string) {
	for _, n := range s.nodes {
		for _, alarm := range n.OtherAlarms {
			faults = append(faults, n.Name+": "+alarm)
		}
	}
	return faults, "no node has another alarm"
}

func (s *survey) restart() (faults []string, otherwise string) {
	for _, n := range s.nodes {
		for _, fault := range n.StartFaults {
			faults = append(faults, "do not restart "+n.Name+": "+fault)
		}
	}
	s.unchecked[restartPart] = s.untried()
	return faults, "every node would start again with its present files"
}

// untried has a sentence for each node that cannot tell whether it would start and serve again.
func (s *survey) untried() (all []string) {
	if s.cluster.Forming != "" {
		all = append(all, "the members do not fit together, so correct this first: "+s.cluster.Forming)
	}
	for _, n := range s.nodes {
		if n.StartUnknown != "" {
			all = append(all, fmt.Sprintf(`%s was not checked, because %s: run "oncemq config check" there`,
				n.Name, n.StartUnknown))
		}
		if len(n.Pending) > 0 {
			all = append(all, fmt.Sprintf("%s would start, but its peers and clients have not met its new %s: "+
				"restart it alone, and see that they connect", n.Name, strings.Join(n.Pending, ", ")))
		}
	}
	return all
}

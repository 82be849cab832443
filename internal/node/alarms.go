package node

import (
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/cluster/health"
	"github.com/oncemq/oncemq/internal/cluster/replica"
	"github.com/oncemq/oncemq/internal/storage/datadir"
)

// lagAlarm is the apply lag above which a node raises an alarm. It matches the lag at which the replica reports
// that it is not ready [3.5].
const lagAlarm = 2 * time.Second

// showCapacity converts the replica's disk and memory status to its form in the admin API.
func showCapacity(r replica.CapacityStatus) adminapi.Room {
	return adminapi.Room{
		Cluster: r.Cluster.Overall.String(), Disks: r.Cluster.Disk.String(), Memory: r.Cluster.Memory.String(),
		MemoryUsed: r.Cluster.Used, MemoryBudget: r.Cluster.Budget,
		Disk: r.Disk.String(), DiskFree: r.Free, DiskTotal: r.Total, DiskReserve: r.Reserve, DiskReserveHeld: r.Held, Waiting: r.Waiting,
		DiskReclaimable: r.Reclaimable,
	}
}

// alarms returns a sentence for each condition that needs an operator's attention.
func alarms(r replica.CapacityStatus, lag time.Duration, scrub replica.ScrubStatus) (list []string) {
	add := func(format string, args ...any) { list = append(list, fmt.Sprintf(format, args...)) }
	var heaviest string
	if r.Heaviest != "" {
		heaviest = fmt.Sprintf("; the address %q uses the most", r.Heaviest)
	}
	effect := heaviest + "; senders to large or growing backlogs get no credit"
	refused := heaviest + "; sends are refused if they add to a backlog, " +
		"until messages are consumed, purged or deleted, or capacity is added"
	switch {
	case r.Waiting:
		add("this node's disk is full, and it has stopped writing: free some space or enlarge the disk")
	case r.Disk == command.CapacityFull:
		add("this node's disk is nearly full (%d bytes free, after releasing the reserve of %d): "+
			"free some space or enlarge the disk", r.Free, r.Reserve)
	case r.Disk == command.CapacityLow:
		add("this node's disk is low on space (%d bytes free)", r.Free)
	}
	switch r.Cluster.Disk {
	case command.CapacityFull:
		add("a majority of the nodes are out of disk space%s", refused)
	case command.CapacityLow:
		add("a majority of the nodes are low on disk space%s", effect)
	case command.CapacityOK:
	}
	used := func(what string) {
		add("the cluster's state uses %d bytes of memory, of the %d that the smallest node allows%s%s",
			r.Cluster.Used, r.Cluster.Budget, leftoverClause(r.Cluster.Leftovers), what)
	}
	switch r.Cluster.Memory {
	case command.CapacityFull:
		used(refused)
	case command.CapacityLow:
		used(effect)
	case command.CapacityOK:
	}
	if lag > lagAlarm {
		add("this node is %s behind the cluster", lag.Round(time.Millisecond))
	}
	if scrub.Corruption != "" {
		add("this node's data is corrupt: %s; in a cluster it repairs itself once the other nodes can do without "+
			"it; a single node needs a backup (oncemq fsck shows what is lost)", scrub.Corruption)
	}
	return list
}

// divergenceAlarm stays after the node has repaired itself, because its clients may have had wrong answers.
func divergenceAlarm(report, data string) string {
	return fmt.Sprintf("a bug or faulty memory made this node diverge, and it reported: %s; keep %s for a bug report, "+
		`then run "oncemq recover clear-alarm --data %s"`,
		strings.TrimPrefix(report, "oncemq: "), filepath.Join(data, datadir.DivergedDir), data)
}

// contradictionAlarm stays until an operator has taken that data out of the data directory.
func contradictionAlarm(kept datadir.Contradicted) string {
	step := `rescue them with "oncemq msg export --data", and then move that directory elsewhere`
	if kept.Pending {
		step = "do not empty it; the node rejoins once there is a leader, and disk space for a second copy"
	}
	return fmt.Sprintf("%s may hold the only copy of confirmed messages: %s; %s (see \"The leader contradicts a node\" "+
		"in the recovery guide)", kept.Path, kept.Report, step)
}

// leftoverClause names leftovers in the memory alarm, if they are a cause of it.
func leftoverClause(c state.LeftoverCause) string {
	if c.Bytes == 0 {
		return ""
	}
	return fmt.Sprintf("; %d of them are sessions and transaction tokens that clients have left behind, and user %q has "+
		`the most: see "oncemq leftover ls", and remove them with "oncemq leftover rm"`, c.Bytes, c.User)
}

// slowAlarms names the nodes that are much slower than the others.
func slowAlarms(st replica.Status) (own, peers []string) {
	for _, slow := range st.Slow {
		why := "it often waits for a CPU: check its CPU limit, and what else runs on its machine"
		if slow.Cause == health.SlowDisk {
			why = "its syncs take long: check its disk"
		}
		alarm := fmt.Sprintf("node %d is much slower than the others, because %s", slow.Node, why)
		if slow.Node == st.Node {
			own = append(own, alarm)
		} else {
			peers = append(peers, alarm)
		}
	}
	return own, peers
}

// historyAlarms names a node whose disk makes the cluster drop history.
func historyAlarms(r replica.CapacityStatus, self command.NodeID) (own, peers []string) {
	const alarm = "history is being dropped early, because the disk of node %d has little free space: " +
		"free some, enlarge the disk, or lower history-bytes"
	if r.ShedsHistory {
		own = append(own, fmt.Sprintf(alarm, self))
	}
	if node := r.Cluster.SheddingFor; node != 0 && node != self {
		peers = append(peers, fmt.Sprintf(alarm, node))
	}
	return own, peers
}

// clockAlarms describes what is wrong with this node's clock, and with the cluster's time.
func clockAlarms(c replica.ClockStatus) (list []string) {
	if c.Skew != 0 {
		way, others := "ahead of", "the other nodes' clocks"
		if c.Skew < 0 {
			way = "behind"
		}
		if c.Disputed {
			others = "another node's, and no majority tells which is right"
		}
		list = append(list, fmt.Sprintf("this node's clock is %s %s %s: check NTP",
			c.Skew.Abs().Round(time.Second), way, others))
	}
	if c.LogAhead != 0 {
		list = append(list, fmt.Sprintf("the cluster's time is %s ahead of the nodes' clocks: "+
			`correct the clocks if they are wrong, and otherwise run "oncemq cluster set-time"`,
			c.LogAhead.Round(time.Second)))
	}
	return list
}

// peerDateAlarms explains why a node without a leader cannot even hear that its clock is wrong.
func peerDateAlarms(nodes []uint64, now time.Time) (list []string) {
	for _, node := range nodes {
		list = append(list, fmt.Sprintf("by this node's clock, which shows %s, the certificate of node %d has expired or "+
			"is not valid yet: check NTP, or else renew that certificate", now.UTC().Format(time.RFC3339), node))
	}
	return list
}

// overreachAlarm tells operators about a policy that an older release accepted and this one would refuse.
func overreachAlarm(o *state.Overreach) string {
	return fmt.Sprintf("the policy %q also applies to %q, although user %s may manage only the former: "+
		"review or remove the policy, or run \"oncemq cluster finalize\"", o.Policy, o.Address, o.User)
}

package adminapi

import (
	"slices"
	"strings"
	"time"

	"github.com/oncemq/oncemq/internal/input"
)

// Status is the response to GET /api/v1/status.
type Status struct {
	Node         uint64 `json:"node"`
	Leader       uint64 `json:"leader"` // 0 if unknown
	Role         string `json:"role"`   // leader, follower, candidate, pre-candidate, starting, recovering
	Term         uint64 `json:"term"`
	AppliedIndex uint64 `json:"applied_index"`
	PID          int    `json:"pid"`
	Version      string `json:"version"`
	Safety       string `json:"safety"` // on or off
	// Name is this node's name. An older release leaves it out.
	Name string `json:"name,omitempty"`
	// MissingPeers lists the members that this node cannot reach. It needs no majority.
	MissingPeers []MissingPeer `json:"missing_peers,omitempty"`
	// Certificates are those that this node presents.
	Certificates []Certificate `json:"certificates,omitempty"`
	// Recovering describes the corruption in the node's directory while the node repairs it from its peers.
	Recovering string `json:"recovering,omitempty"`
	// LagMillis is the time since this node learned that its oldest unapplied entry was committed.
	LagMillis int64 `json:"lag_ms"`
	Capacity  Room  `json:"capacity"`
	// Alarms has a sentence for each condition that needs an operator's attention.
	Alarms []string `json:"alarms"`
	Scrub  Scrub    `json:"scrub"`
	// Warnings has a sentence for each choice of an operator that exposes passwords. They fail no check.
	Warnings []string `json:"warnings,omitempty"`
	// PeerAlarms has a sentence for each other node that is slow, and for one whose disk has no room for history.
	// They fail no check of this node.
	PeerAlarms []string `json:"peer_alarms,omitempty"`
	// MemoryUsed and MemoryLimit are as in [Resources]. The API adds them; [Node.Status] does not.
	MemoryUsed  uint64 `json:"memory_used_bytes,omitempty"`
	MemoryLimit uint64 `json:"memory_limit_bytes,omitempty"`
}

// MissingPeer is a member that a node cannot reach.
type MissingPeer struct {
	Node uint64 `json:"node"`
	Name string `json:"name"`
	// Since is when the node lost it, or started without it, by the node's own clock.
	Since time.Time `json:"since"`
}

// Missing describes s.MissingPeers in a sentence. It returns "" if there is none.
func (s *Status) Missing() string {
	if len(s.MissingPeers) == 0 {
		return ""
	}
	var peers []string
	for _, p := range s.MissingPeers {
		peers = append(peers, Names{p.Node: p.Name}.Of(p.Node)+" since "+input.MomentText(p.Since))
	}
	return Names{s.Node: s.Name}.Of(s.Node) + " cannot reach " + strings.Join(peers, ", and ")
}

// Scrub reports on the background scan that reads the log and the state to detect corruption.
type Scrub struct {
	// Passes counts the complete scans since the node started, and Bytes the bytes read.
	Passes int64 `json:"passes"`
	Bytes  int64 `json:"bytes"`
	// Corruption describes corruption that was found and is not yet repaired.
	Corruption string `json:"corruption,omitempty"`
}

// Room describes the free memory and disk space. Each level is ok, low (senders get no credit) or full (sends
// are refused). The type's name is part of the OpenAPI document.
type Room struct {
	// Cluster is the level that applies to senders, which is the worse of Disks and Memory. Disks is the level
	// that a majority of the nodes have.
	Cluster string `json:"cluster"`
	Disks   string `json:"disks"`
	Memory  string `json:"memory"`
	// MemoryUsed is the accounted size of the cluster's state. MemoryBudget is its limit, which is the smallest
	// budget of any node, or 0 if unknown.
	MemoryUsed   uint64 `json:"memory_used_bytes"`
	MemoryBudget uint64 `json:"memory_budget_bytes"`
	// Disk is the level of this node's own disk. DiskFree and DiskTotal are 0 if the system does not report
	// them.
	Disk      string `json:"disk"`
	DiskFree  uint64 `json:"disk_free_bytes"`
	DiskTotal uint64 `json:"disk_total_bytes"`
	// DiskReclaimable is the space that consumed messages still take in this node's state; the node frees it by itself.
	DiskReclaimable uint64 `json:"disk_reclaimable_bytes"`
	// DiskReserve is the size of the reserve. DiskReserveHeld reports whether it is currently set aside.
	DiskReserve     uint64 `json:"disk_reserve_bytes"`
	DiskReserveHeld bool   `json:"disk_reserve_held"`
	// Waiting reports that this node has stopped writing until disk space is freed.
	Waiting bool `json:"disk_waiting"`
}

// Certificate describes a certificate that a node currently presents.
type Certificate struct {
	// For is "nodes" or "clients".
	For string `json:"for"`
	// Expires is the end of the certificate, or of a CA in its chain if that is sooner.
	Expires time.Time `json:"expires"`
}

// Setting is one of a node's settings, with the source of its value and whether a reload can change it.
type Setting struct {
	Name    string `json:"name"`
	Value   string `json:"value"`
	Origin  string `json:"origin"`
	Reloads bool   `json:"reloads"`
	// Default is the value that applies if Value is empty, or a description of it.
	Default string `json:"default,omitempty"`
}

// Reloaded names the settings that a reload has changed, and those that need a restart.
type Reloaded struct {
	Changed []string `json:"changed"`
	Restart []string `json:"restart"`
}

// Health is the response of a probe that passes. A probe that fails returns a Problem that names the failed
// checks.
type Health struct {
	Status string   `json:"status"`
	Checks []string `json:"checks"`
}

// ResourcesList is the name under which one node asks another for its [Resources].
const ResourcesList = "resources"

// Resources is one node's memory and disk.
type Resources struct {
	Node    uint64 `json:"node"`
	Version string `json:"version"`
	// MemoryUsed is the process's resident memory, and MemoryLimit what its setting memory allows.
	MemoryUsed  uint64 `json:"memory_used_bytes"`
	MemoryLimit uint64 `json:"memory_limit_bytes"`
	// Disk, DiskFree and DiskTotal are as in [Room].
	Disk      string `json:"disk"`
	DiskFree  uint64 `json:"disk_free_bytes"`
	DiskTotal uint64 `json:"disk_total_bytes"`
	// Drained reports that the node refuses clients, and Behind that it has no leader, lags, or cannot write.
	Drained bool `json:"drained,omitempty"`
	Behind  bool `json:"behind,omitempty"`
	// Connected has the IDs of the peers that the node is connected to and hears. It is nil for an older release.
	Connected []uint64 `json:"connected,omitzero"`
	// Setup is nil for a node of an older release.
	Setup *Setup `json:"setup,omitempty"`
	// Inspection is nil unless the request asks for it, and for a node of an older release.
	Inspection *Inspection `json:"inspection,omitempty"`
}

// IsDrained reports whether one of the answers says that a node is drained.
func IsDrained(answers []Resources, node uint64) bool {
	return slices.ContainsFunc(answers, func(r Resources) bool { return r.Node == node && r.Drained })
}

// OpenVoters returns the IDs of the voters that are up and not drained. One that has given no answer counts as open,
// because old releases give none.
func (c *Cluster) OpenVoters(answers []Resources) (open []uint64) {
	for i := range c.Members {
		if m := &c.Members[i]; m.Up && m.Role == "voter" && !IsDrained(answers, m.Node) {
			open = append(open, m.Node)
		}
	}
	return open
}

// Setup is what "oncemq check production" needs to know of one node.
type Setup struct {
	// MachineMemory is the machine's memory, or the container's limit if that is lower. It is 0 if unknown.
	MachineMemory uint64 `json:"machine_memory_bytes"`
	// SyncSeconds is the median time of the node's latest appends to its log, or 0 if there was none.
	SyncSeconds float64 `json:"sync_seconds"`
	// Unadvertised names the settings that listeners on all interfaces lack: advertise, advertise-tls.
	Unadvertised []string `json:"unadvertised,omitempty"`
	// Insecure names the settings that give up authentication, encryption or durability.
	Insecure []string `json:"insecure,omitempty"`
	// Certificates are as in [Status].
	Certificates []Certificate `json:"certificates,omitempty"`
	// UncertifiedHost is the host that the node advertises for TLS, if its certificate is not valid for it.
	UncertifiedHost string `json:"uncertified_host,omitempty"`
	// ClockAlarms and OtherAlarms together are the alarms of [Status].
	ClockAlarms []string `json:"clock_alarms,omitempty"`
	OtherAlarms []string `json:"other_alarms,omitempty"`
}

// Inspection is what a node finds when it reads its files again. That is too costly to be part of [Setup].
type Inspection struct {
	// StartFaults are the reasons why the node would not start again, or would be refused by its peers or clients.
	StartFaults []string `json:"start_faults,omitempty"`
	// StartUnknown says why the node cannot tell that, if it cannot.
	StartUnknown string `json:"start_unknown,omitempty"`
	// Pending names the settings for addresses, TLS and logins whose value or file a restart would change.
	Pending []string `json:"pending,omitempty"`
	// DataInMemory reports that the data directory is on tmpfs or ramfs.
	DataInMemory bool `json:"data_in_memory,omitempty"`
	// Chain has the certificates that the node presents to clients, in DER form. An older release leaves it out.
	Chain [][]byte `json:"chain,omitempty"`
	// CAs has the CA for clients that expires next, and the next and the last of each other setting and bridge.
	CAs []TrustedCA `json:"cas,omitempty"`
}

// TrustedCA describes a CA that a node trusts.
type TrustedCA struct {
	// For is the name of a setting, or "bridge NAME".
	For     string    `json:"for"`
	Subject string    `json:"subject"`
	Expires time.Time `json:"expires"`
	// MaybeUnused is set if the servers may need only another CA of its bundle, which expires later.
	MaybeUnused bool `json:"maybe_unused,omitempty"`
}

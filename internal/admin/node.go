package admin

import (
	"context"
	"strings"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/input"
)

// Node is the node that the API serves. All methods are safe for concurrent use.
type Node interface {
	// Status is cheap: it needs neither a read barrier nor the disk.
	Status() Status
	// Live returns an error if only a restart can help. It does not depend on other nodes.
	Live() error
	// Ready returns the result of each readiness check by name, in a new map. An error means that the node
	// should get no new clients.
	Ready() map[string]error
	// Request proposes a command on behalf of the node itself, with a zero Conn, and waits for its effect. A
	// refusal is returned in the effect; an error means that there was no result.
	Request(ctx context.Context, cmd command.Command) (command.Effect, error)
	Replica
	// ClusterTime converts a time of this node's clock to the cluster's.
	ClusterTime(t time.Time) time.Time
	// Message appends the stored bytes of a message to dst. It returns command.ErrNoMessage if the message is
	// gone.
	Message(dst []byte, incarnation command.Incarnation, position uint64) ([]byte, error)
	// Heads returns a new reader of the stored messages' heads.
	Heads() *state.HeadReader
}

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

// now returns the present by the cluster's clock, which is right even if this node's is not.
func (a *api) now() time.Time { return a.Node.ClusterTime(time.Now()) }

package adminapi

import (
	"time"
)

// Cluster is the response to GET /api/v1/cluster.
type Cluster struct {
	ID       string   `json:"cluster"`
	Timeline uint16   `json:"timeline"`
	Node     uint64   `json:"node"`   // the node that responded
	Leader   uint64   `json:"leader"` // 0 if unknown
	Members  []Member `json:"members"`
	// Forming is the reason why a new cluster is not open yet. Members then lacks those that have not joined. Later
	// it names the listed nodes that belong to another cluster, or have another secret.
	Forming string `json:"forming,omitempty"`
	// Site is the active site. The members of any other are standbys, or become so in a switchover.
	Site string `json:"site"`
	// Level is the cluster's feature level, and LevelBy the version that raised it. Supported is the highest
	// level that every member's binary supports; finalize can raise Level to it.
	Level     uint32 `json:"level"`
	LevelBy   string `json:"level_by"`
	Supported uint32 `json:"supported"`
	// Skipped lists the indexes of entries that "recover skip" discarded. TimeSet describes the last "cluster
	// set-time", if there was one.
	Skipped []uint64 `json:"skipped,omitempty"`
	TimeSet *TimeSet `json:"time_set,omitempty"`
	// BackupAge is the age in seconds of the last backup of this timeline that was stored and verified, if any.
	BackupAge *float64 `json:"backup_age_seconds,omitempty"`
	// Tokens lists the unused join tokens.
	Tokens []OpenToken `json:"tokens"`
}

// Member is a member of the cluster.
type Member struct {
	Node uint64 `json:"node"`
	Name string `json:"name"`
	Site string `json:"site"`
	// Role is voter, learner, standby, or joining for a member that is not yet in the Raft configuration.
	Role string `json:"role"`
	// Lag is set for a standby, while there is a leader to measure it.
	Lag *Lag `json:"lag,omitempty"`
	// Leaving reports that the member will be removed as soon as that is safe.
	Leaving bool `json:"leaving"`
	// Up reports that the member currently takes part in the cluster.
	Up bool `json:"up"`
	// AvoidsLeading reports that the member has the setting avoid-leading.
	// It is absent while the answering node cannot reach that member.
	AvoidsLeading bool `json:"avoids_leading,omitempty"`
	// Connections counts the member's clients.
	Connections uint64 `json:"connections"`
	// Level is the highest feature level that the member's binary supports.
	Level uint32 `json:"level"`
	// Peer, AMQP, AMQPS and Admin are the member's advertised addresses. Any of them may be empty.
	Peer  string    `json:"peer"`
	AMQP  string    `json:"amqp"`
	AMQPS string    `json:"amqps"`
	Admin string    `json:"admin"`
	Added time.Time `json:"added"`
}

// OpenToken describes an unused join token. The cluster does not store its secret.
type OpenToken struct {
	Expires time.Time `json:"expires"`
	Replace uint64    `json:"replace"` // the member to replace, or 0
}

// JoinToken is the response to POST /api/v1/cluster/tokens. Token is a secret.
type JoinToken struct {
	Token   string    `json:"token"`
	Expires time.Time `json:"expires"`
}

// Quorum is the response to GET /api/v1/node/quorum.
type Quorum struct {
	// MayStop reports that the cluster keeps its quorum without this node.
	MayStop bool `json:"may_stop"`
	// Why explains MayStop in a sentence.
	Why string `json:"why"`
}

// NodeService is the response to /api/v1/node, /node/drain and /node/undrain.
type NodeService struct {
	Node        uint64 `json:"node"`
	Drained     bool   `json:"drained"`
	Leads       bool   `json:"leads"`
	Connections int    `json:"connections"`
}

// Rebalanced is the response to POST /api/v1/node/rebalance.
type Rebalanced struct {
	// Connections counts this node's clients, and Average is the mean across running nodes, rounded up. Closing
	// is how many connections are being closed.
	Connections int `json:"connections"`
	Average     int `json:"average"`
	Closing     int `json:"closing"`
}

// DefaultGrace is how long a drain or rebalance lets a client finish its messages. With it, the released systemd unit's
// "cluster drain --over 3s --timeout 10s" succeeds.
const DefaultGrace = 8 * time.Second

// JoinBody asks for a join token. Lifetime is a time such as 24h, and Replace is the ID of a member.
type JoinBody struct {
	Lifetime string `json:"lifetime"`
	Replace  uint64 `json:"replace,omitempty"`
	Site     string `json:"site,omitempty"` // an older node refuses the key
}

// RemoveBody names the members to remove, by their IDs.
type RemoveBody struct {
	Nodes []uint64 `json:"nodes"`
}

// Leaving answers a removal of members. It is a map, as generated clients know it.
type Leaving map[string][]uint64

// Nodes returns the IDs of the members that are being removed.
func (l Leaving) Nodes() []uint64 { return l["leaving"] }

// Leader answers a move of the leadership. It is a map, as generated clients know it.
type Leader map[string]uint64

// Node returns the ID of the new leader.
func (l Leader) Node() uint64 { return l["leader"] }

// TransferBody names the next leader, by its ID.
type TransferBody struct {
	To uint64 `json:"to"`
}

// OverBody serves both a drain and a rebalance, because generated clients know it by this name.
type OverBody struct {
	Over string `json:"over"`
	// Grace is how long a drain lets a client finish the messages that it holds, such as "1m". The default is 8 s.
	Grace string `json:"grace,omitempty"`
}

// RoleStandby is the Member.Role of a standby.
const RoleStandby = "standby"

// StandbyLagLimit is the lag from which a standby needs an operator's attention.
const StandbyLagLimit = 30 * time.Second

// Lag is how far a standby is behind, as the leader measures it once a second.
type Lag struct {
	// Seconds is the age of the oldest committed entry that it lacks, and Bytes the size of the log from there on.
	Seconds float64 `json:"seconds"`
	Bytes   int64   `json:"bytes"`
	// Unknown is set if it needs a snapshot or has confirmed nothing to the leader, as before its first copy.
	Unknown bool `json:"unknown,omitempty"`
}

// Promotion is the response to /api/v1/node/promotion.
type Promotion struct {
	Site string `json:"site"`
	// Timeline is the new timeline. It starts with the log of Node, up to Entry.
	Timeline uint16 `json:"timeline"`
	Node     uint64 `json:"node"`
	Name     string `json:"name"`
	Entry    uint64 `json:"entry"`
	// Newest is the time of the newest entry. Whatever the other site has confirmed since then is lost.
	Newest time.Time `json:"newest"`
	// SilentSeconds is how long Node has heard no leader, at most since it started. Lag is its last known lag.
	SilentSeconds float64 `json:"silent_seconds"`
	Lag           *Lag    `json:"lag,omitempty"`
	// Unreachable lists the members of the site that did not answer, and may have more data.
	Unreachable []Unreachable `json:"unreachable"`
}

// SwitchoverBody names the site that is to become active.
type SwitchoverBody struct {
	Site string `json:"site"`
}

// TimeSet records a change of the cluster's wall-clock time by an operator.
type TimeSet struct {
	Entry uint64    `json:"entry"`
	From  time.Time `json:"from"`
	To    time.Time `json:"to"`
	Node  uint64    `json:"node"` // the node that received the request
	By    string    `json:"by"`
}

// Finalized is the response to POST /api/v1/cluster/finalize.
type Finalized struct {
	// Was and Level are the cluster's feature levels before and after the request. They are equal if there was
	// nothing to raise.
	Was   uint32 `json:"was"`
	Level uint32 `json:"level"`
}

// TimeBody sets the cluster's time. To is in RFC 3339, or empty for the time of the majority. By is who asks.
type TimeBody struct {
	To string `json:"to"`
	By string `json:"by"`
}

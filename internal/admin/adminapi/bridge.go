package adminapi

import (
	"fmt"
	"time"
)

// Bridge is an item of GET /api/v1/bridges.
type Bridge struct {
	Name string `json:"name"`
	BridgeSpec
	// Password reports whether the bridge has a password in the cluster's data. It is never shown.
	Password bool `json:"password"`
	// State is connecting, running, blocked, pausing, paused, done, halted or removing. Why explains it.
	State string `json:"state"`
	Why   string `json:"why"`
	// RemoteEnd is the name under which the other broker has a record or a subscription of the bridge, if it has one.
	RemoteEnd string `json:"remote_end,omitempty"`
	// Node is the node that runs the bridge, or that ran it last.
	Node uint64 `json:"node"`
	// Error is the latest error, which may be over.
	Error   string    `json:"error,omitempty"`
	ErrorAt time.Time `json:"error_at,omitzero"`
	// Moved counts the messages that have crossed since the bridge was created or reset.
	Moved uint64 `json:"moved"`
	// Waiting counts the messages at the source, and Oldest is the age of the oldest. Both are absent if the source is
	// on another broker.
	Waiting *uint64 `json:"waiting,omitempty"`
	Oldest  *uint64 `json:"oldest_s,omitempty"`
}

// NewBridge is the body of PUT /api/v1/bridges/NAME.
type NewBridge struct {
	BridgeSpec
	// Password is that of User. If it is absent, a bridge keeps its password unless the user changes.
	// It is stored in clear, so it needs the parameter store-in-clear. Secret does not.
	Password string `json:"password,omitempty"`
}

// BridgeEnd is an item of GET /api/v1/bridge-ends: a source or target that another cluster's bridge has here.
type BridgeEnd struct {
	// Name is the bridge's name, "@" and the start of its cluster's ID.
	Name string `json:"name"`
	User string `json:"user"`
	// Side is source or target.
	Side      string `json:"side"`
	Connected bool   `json:"connected"`
	Moved     uint64 `json:"moved"`
	// Held counts the messages that are in flight. Only the bridge can tell which of them have crossed.
	Held uint64 `json:"held"`
}

// StoredPasswordWarning returns the warning for a bridge whose password is in the replicated state.
func StoredPasswordWarning(bridge string) string {
	return fmt.Sprintf("the password of bridge %s lies in clear in the nodes' data and backups: put a new one in the "+
		`directory of the setting bridge-secrets, and run "oncemq bridge set %[1]s --secret NAME"`, bridge)
}

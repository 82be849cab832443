package adminapi

import (
	"time"
)

// Outcome is the status of a transaction: open, prepared, committed, rolled-back or expired.
type Outcome struct {
	ID        string    `json:"id,omitempty"`
	XID       string    `json:"xid,omitempty"`
	User      string    `json:"user,omitempty"`
	State     string    `json:"state"`
	Reason    string    `json:"reason,omitempty"`
	DecidedAt time.Time `json:"decided-at,omitzero"`
	// Why and Retention are sentences for people. Why says that an operator came too late to decide,
	// or explains the lack of a record, if State is open or
	// expired. Retention explains how long records are kept, if State is expired.
	Why       string `json:"why,omitempty"`
	Retention string `json:"retention,omitempty"`
}

// WhyOpen is Outcome.Why for the state open.
const WhyOpen = "The cluster has no record of it yet: it may be open on some node (see oncemq tx open), or may never " +
	"have begun. To decide it, call Client.Outcome in Go or factory.resolve in JMS, which roll it back unless it has " +
	"committed or been prepared by then."

// Transaction is an item of GET /api/v1/transactions.
type Transaction struct {
	// XID is formatted by ShowXID. ID is "token/n", or empty if the transaction has no ID.
	XID string `json:"xid"`
	ID  string `json:"id,omitempty"`
	// User and Client, a container ID, identify the client that prepared the transaction.
	User   string `json:"user"`
	Client string `json:"client"`
	// State is prepared, or committed or rolled-back after a heuristic decision.
	State      string    `json:"state"`
	PreparedAt time.Time `json:"prepared-at"`
	DecidedAt  time.Time `json:"decided-at,omitzero"`
	// Age is the time since the prepare, in seconds. Heuristic reports that an operator or prepared-timeout has
	// decided the transaction.
	Age       int64 `json:"age_s"`
	Heuristic bool  `json:"heuristic"`
	// Sends counts, by address, the messages that the transaction will store. Holds counts those that it has
	// consumed and keeps locked.
	Sends map[string]int `json:"sends"`
	Holds map[string]int `json:"holds"`
}

// Leftovers is an item of GET /api/v1/leftovers: what the cluster keeps in case a user's clients come back.
type Leftovers struct {
	User string `json:"user"`
	// Tokens counts all transaction tokens, because the cluster cannot tell whether a token's client still runs.
	// Sessions and ResendWindows count those without a connection.
	Tokens        int `json:"tokens"`
	Sessions      int `json:"sessions"`
	ResendWindows int `json:"resend_windows"`
	// Bytes is the memory that they take. Idle is for how many seconds the oldest has not been used.
	Bytes uint64 `json:"bytes"`
	Idle  int64  `json:"idle_s"`
}

// RemovedLeftovers is the response to DELETE /api/v1/leftovers/USER.
type RemovedLeftovers struct {
	User    string `json:"user"`
	Removed uint64 `json:"removed"`
	// More means that the request must be repeated to remove the rest.
	More bool `json:"more"`
}

// DefaultLeftoverIdle is for how long a leftover must have been unused to be removed, unless the request says
// otherwise. It outlasts a failover or a restart of its client.
const DefaultLeftoverIdle = 10 * time.Minute

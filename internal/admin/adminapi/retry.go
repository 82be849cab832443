package adminapi

import (
	"time"
)

// WaitingRetry is a failing message: one that has failed, or whose consumer has named a time for it.
type WaitingRetry struct {
	// ID is its position. In a topic, the ID of its subscription and a colon come first.
	ID           string `json:"id"`
	Subscription string `json:"subscription"`
	// Group is its group ID, or empty. HoldsGroup is true if the later messages of that group wait for it.
	Group      string `json:"group"`
	HoldsGroup bool   `json:"holds_group"`
	// HoldsAll is true if its queue or subscription is exclusive, and delivers nothing until this retry is due.
	HoldsAll bool `json:"holds_all"`
	// Age is the time since it was stored, in seconds.
	Age       uint64 `json:"age_s"`
	Attempts  uint32 `json:"attempts"`
	Failures  uint32 `json:"failures"`
	LastError string `json:"last_error"`
	// NextAttempt is the present time unless State is RetryDelayed, and means nothing for RetryOnHold.
	NextAttempt time.Time `json:"next_attempt"`
	// State is one of the constants below. Nodes up to v0.9.0 leave it out, and list only delayed messages.
	State string `json:"state,omitempty"`
}

// The states of a WaitingRetry.
const (
	RetryDelayed  = "delayed"   // in back-off
	RetryDue      = "due"       // waits for a consumer
	RetryInFlight = "in-flight" // a consumer holds it
	RetryOnHold   = "on-hold"   // waits for an operator
)

// WaitingRetries describes how retries and groups hold up an address.
type WaitingRetries struct {
	// Failing counts the failing messages, Total those in back-off, and OnHold those that wait for an operator.
	Failing uint64 `json:"failing"`
	OnHold  uint64 `json:"on_hold,omitempty"`
	Total   uint64 `json:"total"`
	// Retries has a page of the failing messages in delivery order. It is empty unless the caller may browse the address.
	Retries []WaitingRetry `json:"retries"`
	// Next is set if more may follow. It is the parameter after of the next page.
	Next string `json:"next,omitempty"`
	// The other fields are those of [state.GroupsInfo].
	Serial        bool `json:"serial_groups_wait"`
	Halted        bool `json:"waits_for_retry"`
	Sticky        bool `json:"sticky_groups_wait"`
	AtMemoryLimit bool `json:"at_memory_limit"`
}

// RetryNow ends the wait of messages.
type RetryNow struct {
	// ID is that of one WaitingRetry, or empty for all.
	ID string `json:"id,omitempty"`
	// Group limits the retry to the messages with this group ID. It cannot be combined with an ID.
	Group string `json:"group,omitempty"`
	// DeadLetter makes the message a dead letter instead. It needs an ID.
	DeadLetter bool `json:"dead_letter,omitempty"`
	// Body replaces the text or bytes of the message, which must be on hold. It needs an ID, and has up to 512 KiB.
	Body []byte `json:"body,omitzero"`
	// After is the Next of an earlier result.
	After string `json:"after,omitempty"`
}

// RetriedNow is the result of RetryNow.
type RetriedNow struct {
	Messages uint64 `json:"messages"`
	// Next is set if more messages may wait.
	Next string `json:"next,omitempty"`
}

// MaxCorrection is the size limit of a correction, in bytes.
const MaxCorrection = MaxSend

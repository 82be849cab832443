package adminapi

import (
	"net/http"
)

// Retry selects the dead letters to move back. A field that is absent matches every message, except that only Reason
// selects those with the reason duplicate-id.
type Retry struct {
	From   *string `json:"from,omitempty"`
	Reason *string `json:"reason,omitempty"`
	// Description is the exact text, or that of a DeadLetterGroup, with * for each number and ID.
	Description *string `json:"description,omitempty"`
	// Limit is the highest number of messages to handle. It is required.
	Limit uint64 `json:"limit"`
	// End is that of a DeadLetters. Later arrivals stay, such as messages that have failed again, so a repeated request
	// moves nothing twice. The default is the queue's end when the retry begins.
	End string `json:"end,omitempty"`
	// After is the Next of an earlier answer.
	After string `json:"after,omitempty"`
}

// Retried is the result of a Retry.
type Retried struct {
	Messages uint64 `json:"messages"`
	// Skipped counts matching messages that stay: a consumer holds them, or their source is gone or full.
	Skipped uint64 `json:"skipped"`
	// Next is set if time ran out. Repeat the request with it as After, and with the limit lowered by both counts.
	Next string `json:"next,omitempty"`
}

// Definitions is a definitions file, and how to apply it.
type Definitions struct {
	// Text is YAML or JSON.
	Text string `json:"text"`
	// Prune removes what the file does not have, and Force does so even for addresses that are in use.
	Prune bool `json:"prune,omitempty"`
	Force bool `json:"force,omitempty"`
	// Plan, if set, is the ID of a Plan. Nothing is applied if the changes are no longer those.
	Plan string `json:"plan,omitempty"`
	// Marks, if present, has the marks of a plan's changes. No message that has arrived since is deleted then.
	// Otherwise Force allows that.
	Marks []string `json:"marks,omitzero"`
	// ForDevelopment skips users, roles, bridges and all owners. Only a node sets it, for its own start.
	ForDevelopment bool `json:"-"`
}

// Plan lists the changes that are needed for the cluster to match a definitions file.
type Plan struct {
	ID      string          `json:"id"`
	Changes []PlannedChange `json:"changes"`
	// Kept has a sentence for each definition that a prune spares.
	Kept []string `json:"kept"`
	// Warnings says which routes are suspended once all changes are made, and what stays of removed users.
	Warnings []string `json:"warnings,omitempty"`
	Risk     Risk     `json:"risk"`
	// Applied counts the changes that this request made. If Changes is not empty afterwards, time ran out: repeat the
	// request with the new ID.
	Applied int `json:"applied"`
}

// PlannedChange is one change of a Plan.
type PlannedChange struct {
	// Action is add, update or remove. Kind is queue, topic, policy, role, user, route or bridge.
	Action string `json:"action"`
	Kind   string `json:"kind"`
	Name   string `json:"name"`
	// Was and To are the definition before and after, as YAML.
	Was string `json:"was"`
	To  string `json:"to"`
	// InUse describes what would be lost by removing an address.
	InUse string `json:"in_use"`
	// Mark is that of the address or subscription, if the change deletes messages.
	Mark string `json:"mark,omitempty"`
}

// BadRequest returns err as an answer with status 400.
func BadRequest(err error) error { return &StatusError{Code: http.StatusBadRequest, Text: err.Error()} }

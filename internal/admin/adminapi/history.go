package adminapi

import (
	"context"
	"net/http"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// QueueHistory describes the messages that are kept after they have left a queue or topic.
type QueueHistory struct {
	// Name is the name under which it can be browsed, exported and erased. Address is its queue or topic, which may
	// have been deleted.
	Name    string `json:"name"`
	Address string `json:"address"`
	// Records counts a topic's message once for each subscription, and so does Bytes.
	Records uint64 `json:"records"`
	Bytes   uint64 `json:"bytes"`
	// Oldest is when the oldest of the messages left. It is absent if there is none.
	Oldest time.Time `json:"oldest,omitzero"`
	// CompleteSince is the time since which every message that left has a record. It is absent if all have one.
	CompleteSince time.Time `json:"complete_since,omitzero"`
	// Retention and MaxBytes are the policy settings history and history-bytes.
	Retention uint64 `json:"retention_ms"`
	MaxBytes  uint64 `json:"max_bytes"`
}

// AsQueue returns the history in the form that [AtRisk] takes.
func (h *QueueHistory) AsQueue() Queue {
	return Queue{Name: h.Name, Kind: KindQueue, Depth: h.Records, Bytes: h.Bytes}
}

// HistoryQueues returns the histories that have records, for [RiskOf]. Below feature level 6 there are none.
func HistoryQueues(ctx context.Context, api Client) ([]Queue, error) {
	all, err := ListHistories().All(ctx, api)
	if StatusOf(err) == http.StatusNotImplemented {
		return nil, nil
	}
	var queues []Queue
	for _, h := range all {
		queues = append(queues, h.AsQueue())
	}
	return queues, err
}

// recordsAtRisk is AtRisk for a history, given the settings of its address.
func recordsAtRisk(q *Queue, was, now Settings) uint64 {
	if len(shortenedBy(q, was, now)) > 0 {
		return q.Depth
	}
	return 0
}

// shortenedBy returns the settings whose change may drop records of a history.
func shortenedBy(q *Queue, was, now Settings) (names []string) {
	if now.number("history") < was.number("history") {
		names = append(names, "history")
	}
	limit := now.number("history-bytes")
	if now.number("history") != 0 && limit != 0 && limit < q.Bytes && limit != was.number("history-bytes") {
		names = append(names, "history-bytes")
	}
	return names
}

// OmittedSetting returns the setting whose absence from a changed policy would shorten the history q, or "". The
// cluster refuses such a change.
func OmittedSetting(q *Queue, before, after []Policy, changed Settings) string {
	address, isHistory := command.CutHistory(q.Name)
	if !isHistory {
		return ""
	}
	for _, name := range shortenedBy(q, settingsFor(address, before), settingsFor(address, after)) {
		if changed[name] == nil {
			return name
		}
	}
	return ""
}

package admin

import (
	"math"
	"net/http"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/admin/apivalue"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
)

// showHistory returns nil if history is off.
func showHistory(h *state.HistoryInfo) *adminapi.QueueHistory {
	if h.Retention == 0 {
		return nil
	}
	return &adminapi.QueueHistory{
		Name: command.HistoryName(h.Name), Address: h.Name, Records: h.Records, Bytes: h.Bytes,
		Oldest: apivalue.Time(h.Oldest), CompleteSince: apivalue.Time(max(h.CompleteSince, h.Restored)),
		Retention: h.Retention, MaxBytes: h.MaxBytes,
	}
}

func (a *api) listHistories(w http.ResponseWriter, r *http.Request) error {
	return listVisible(a, w, r, "histories", "name",
		func(v *state.View, _ int64) []state.HistoryInfo { return v.Histories("", math.MaxInt) },
		func(h *state.HistoryInfo) (adminapi.QueueHistory, string) { return *showHistory(h), h.Name })
}

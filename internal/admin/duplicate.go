package admin

import (
	"fmt"
	"net/http"
	"time"

	"github.com/oncemq/oncemq/internal/admin/apivalue"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
)

// DuplicateIDs is the response to GET /api/v1/queues/NAME/duplicates.
type DuplicateIDs struct {
	Address string `json:"address"`
	// IDs is the number of remembered IDs. Oldest and Newest are the times at which the first and the last of
	// them were stored.
	IDs    uint64     `json:"ids"`
	Oldest *time.Time `json:"oldest,omitempty"`
	Newest *time.Time `json:"newest,omitempty"`
	// These come from the address's policies. It remembers up to MaxIDs IDs, each for RetentionMS milliseconds.
	// MaxIDs is 2^53 if only memory limits their number. OnDuplicate is "skip" or "reject".
	MaxIDs      uint64 `json:"max_ids"`
	RetentionMS int64  `json:"retention-ms"`
	OnDuplicate string `json:"on-duplicate"`
	// Known reports whether the ID in the request is remembered.
	Known *bool `json:"known,omitempty"`
}

func (a *api) showDuplicates(w http.ResponseWriter, r *http.Request) error {
	name, id := r.PathValue("name"), r.FormValue("id")
	notFound := fmt.Errorf("there is no address %.300q, and no duplicate ids are stored under that name", name)
	return writeFound(a, w, r, notFound, func(v *state.View) (DuplicateIDs, bool) {
		info, ok := v.Duplicates(name)
		x := DuplicateIDs{Address: name, IDs: info.IDs, MaxIDs: info.Most, RetentionMS: info.Retention, OnDuplicate: "skip"}
		if info.Refuses {
			x.OnDuplicate = "reject"
		}
		if info.IDs > 0 {
			x.Oldest, x.Newest = new(apivalue.Time(info.Oldest)), new(apivalue.Time(info.Newest))
		}
		if id != "" {
			x.Known = new(v.IsDuplicate(name, id))
		}
		return x, ok
	})
}

func (a *api) clearDuplicates(w http.ResponseWriter, r *http.Request) error {
	return a.changeQueue(w, r, "duplicate ids cleared", &command.DuplicatesClear{Address: r.PathValue("name")})
}

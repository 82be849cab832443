package admin

import (
	"fmt"
	"net/http"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
)

// DuplicateIDs is the answer of GET /api/v1/queues/NAME/duplicates.
type DuplicateIDs struct {
	Address string `json:"address"`
	// IDs are remembered now; the first and the last of them came at Oldest and Newest.
	IDs    uint64     `json:"ids"`
	Oldest *time.Time `json:"oldest,omitempty"`
	Newest *time.Time `json:"newest,omitempty"`
	// Most ids are remembered, for RetentionMS ms, and OnDuplicate ("skip", "reject") is what becomes of a duplicate: all by the policies.
	Most        uint64 `json:"most"`
	RetentionMS int64  `json:"retention-ms"`
	OnDuplicate string `json:"on-duplicate"`
	// Known says whether the id that was asked about is remembered.
	Known *bool `json:"known,omitempty"`
}

func (a *api) showDuplicates(w http.ResponseWriter, r *http.Request) {
	name, id := r.PathValue("name"), r.FormValue("id")
	none := fmt.Errorf("there is no address %.300q, and no duplicate ids are stored under that name", name)
	if d, ok := find(a, w, r, none, func(m *state.Machine) (DuplicateIDs, bool) {
		info, ok := m.Duplicates(name)
		x := DuplicateIDs{Address: name, IDs: info.IDs, Most: info.Most, RetentionMS: info.Retention, OnDuplicate: "skip"}
		if info.Refuses {
			x.OnDuplicate = "reject"
		}
		if info.IDs > 0 {
			x.Oldest, x.Newest = new(moment(info.Oldest)), new(moment(info.Newest))
		}
		if id != "" {
			x.Known = new(m.IsDuplicate(name, id))
		}
		return x, ok
	}); ok {
		writeTagged(w, r, d)
	}
}

func (a *api) clearDuplicates(w http.ResponseWriter, r *http.Request) {
	a.changeQueue(w, r, "duplicate ids cleared", &command.DuplicatesClear{Address: r.PathValue("name")})
}

package admin

import (
	"fmt"
	"net/http"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/admin/apivalue"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
)

func (a *api) showDuplicates(w http.ResponseWriter, r *http.Request) error {
	name, id := r.PathValue("name"), r.FormValue("id")
	notFound := fmt.Errorf("there is no address %.300q, and no duplicate ids are stored under that name", name)
	return writeFound(a, w, r, notFound, func(v *state.View) (adminapi.DuplicateIDs, bool) {
		info, ok := v.Duplicates(name)
		x := adminapi.DuplicateIDs{
			Address: name, IDs: info.IDs, MaxIDs: info.Most, RetentionMS: info.Retention, OnDuplicate: "skip",
		}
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

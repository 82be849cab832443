package admin

import (
	"fmt"
	"net/http"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
)

// A history outlives its address, and the name can go to another team. That team must not erase the old records.

// mayErase checks that the caller may remove some positions of the path's queue, or with none all, if that is a
// history. On failure it writes the response.
func (a *api) mayErase(w http.ResponseWriter, r *http.Request, positions []uint64) bool {
	address, isHistory := command.CutHistory(r.PathValue("name"))
	if !isHistory || len(positions) > command.MaxMoved { // the state refuses that many
		return true
	}
	return a.mayEraseIn(w, r, func(*state.View) []string { return []string{address} }, positions)
}

// mayEraseIn is mayErase for the histories of the addresses that names returns.
func (a *api) mayEraseIn(
	w http.ResponseWriter, r *http.Request, names func(*state.View) []string, positions []uint64,
) bool {
	user := &state.Reader{User: callerOf(r).name, Permit: callerOf(r).permit}
	protected, ok := read(a, w, r, func(v *state.View) string {
		for _, name := range names(v) {
			if !v.MayErase(user, name, positions) {
				return name
			}
		}
		return ""
	})
	if ok && protected != "" {
		why := fmt.Sprintf("it could erase records of an earlier %q, which that user did not manage", protected)
		a.denyChange(w, r, &missingPermission{command.PermManage, toCluster, why})
	}
	return ok && protected == ""
}

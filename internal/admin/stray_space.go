package admin

import (
	"net/http"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/state"
)

// checkNewName refuses a name or pattern with white space at an end, which comes from copying, unless isKnown reports
// that the state has it already.
func (a *api) checkNewName(r *http.Request, name string, isKnown func(*state.View) bool) error {
	return a.refuseIfNew(r, adminapi.CheckNoStraySpace(name), isKnown)
}

// refuseIfNew refuses a request with a slip, unless that is nil, or isKnown reports that the object exists already.
func (a *api) refuseIfNew(r *http.Request, slip error, isKnown func(*state.View) bool) error {
	if slip == nil {
		return nil
	}
	if known, err := read(a, r, isKnown); known || err != nil {
		return err
	}
	return badRequest(slip)
}

// checkNewPattern is checkNewName for an address, or for a pattern that may be the name of one.
func (a *api) checkNewPattern(r *http.Request, pattern string, isStored bool) error {
	return a.checkNewName(r, pattern, func(v *state.View) bool {
		_, exists := v.Watch(pattern, a.now().UnixMilli())
		return exists || isStored
	})
}

package admin

import (
	"fmt"
	"net/http"

	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/input"
)

// checkNoStraySpace refuses a new name or pattern with white space at an end, which comes from copying.
func checkNoStraySpace(name string) error {
	if trimmed := input.Trim(name); trimmed != name {
		return badRequest(fmt.Errorf("%.300q begins or ends with a space; write %.300q", name, trimmed))
	}
	return nil
}

// checkNewName is checkNoStraySpace for a name that may be stored already.
func (a *api) checkNewName(r *http.Request, name string, exists func(*state.View) bool) error {
	slip := checkNoStraySpace(name)
	if slip == nil {
		return nil
	}
	if isStored, err := read(a, r, exists); isStored || err != nil {
		return err
	}
	return slip
}

package admin

import (
	"cmp"
	"fmt"
	"net/http"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/input"
)

// This file passes the conditions of a request on to the state, which checks them in the same step as the change.

// allowanceOf reads MaxRemoved. A cluster that is not yet at the feature level for it allows any number.
func (a *api) allowanceOf(r *http.Request) (command.Allowance, error) {
	if !r.URL.Query().Has(adminapi.MaxRemoved) {
		return 0, nil
	}
	messages, err := input.Number(r.URL.Query().Get(adminapi.MaxRemoved))
	if err != nil {
		return 0, badRequest(fmt.Errorf("%s: %w", adminapi.MaxRemoved, err))
	}
	level, err := read(a, r, levelOf)
	if err != nil || !command.ChangesAreGuarded.In(level) {
		return 0, err
	}
	return command.AtMost(messages), nil
}

// takeOnlyNew reports whether a request has If-None-Match: *, and removes that. It is for commands that check this
// themselves, and whose refusal names the cure.
func takeOnlyNew(r *http.Request) bool {
	if r.Header.Get("If-None-Match") != "*" {
		return false
	}
	r.Header.Del("If-None-Match")
	return true
}

// definition is a stored policy, route or schedule. shown is the value of its ETag.
type definition struct {
	shown       any
	fingerprint command.Fingerprint
}

// changeIfMatch is change with the request's If-Match and If-None-Match conditions, which it checks against the result
// of stored. expects points to that field of c.
func (a *api) changeIfMatch(
	r *http.Request, c command.Command, expects *command.Fingerprint, stored func(*state.View) (definition, bool),
) (command.Effect, error) {
	if !conditional(r) {
		return a.change(r, c)
	}
	a.conditionalMu.Lock()
	defer a.conditionalMu.Unlock()
	level, err := read(a, r, levelOf)
	if err != nil {
		return command.Effect{}, err
	}
	old, err := read(a, r, asOptional(stored))
	if err = cmp.Or(err, checkPreconditions(r, old.value.shown, old.exists)); err != nil {
		return command.Effect{}, err
	}
	if command.ChangesAreGuarded.In(level) {
		*expects = command.Undefined
		if old.exists {
			*expects = old.value.fingerprint
		}
	}
	return a.change(r, c)
}

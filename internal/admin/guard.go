package admin

import (
	"cmp"
	"fmt"
	"math"
	"net/http"
	"strconv"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/input"
)

// This file passes the conditions of a request on to the state, which checks them in the same step as the change.

// allowanceOf reads MaxRemoved and Mark. A cluster that is not yet at the feature level for them allows everything.
func (a *api) allowanceOf(r *http.Request) (allowed command.Allowance, err error) {
	query := r.URL.Query()
	if !query.Has(adminapi.MaxRemoved) && !query.Has(adminapi.Mark) {
		return allowed, nil
	}
	messages, mark := uint64(math.MaxUint64), uint64(0)
	if query.Has(adminapi.MaxRemoved) {
		if messages, err = input.Number(query.Get(adminapi.MaxRemoved)); err != nil {
			return allowed, badRequest(fmt.Errorf("%s: %w", adminapi.MaxRemoved, err))
		}
	}
	if text := query.Get(adminapi.Mark); query.Has(adminapi.Mark) {
		if mark, err = strconv.ParseUint(text, 16, 64); err != nil || mark == 0 {
			return allowed, badRequest(fmt.Errorf("mark %.60q: want the mark of the queue, topic or subscription", text))
		}
	}
	level, err := read(a, r, levelOf)
	if err != nil || !command.ChangesAreGuarded.In(level) {
		return allowed, err
	}
	return command.AtMost(messages, command.Fingerprint(mark)), nil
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

package admin

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/admin/apivalue"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/input"
)

// retriesPerPage limits the reads from disk of one request, during which no entry is applied.
const retriesPerPage = 20

func showRetryID(p state.RetryPlace) string {
	if p.Subscription == 0 {
		return strconv.FormatUint(p.Position, 10)
	}
	return fmt.Sprintf("%x:%d", p.Subscription, p.Position)
}

// parseRetryID is the inverse of showRetryID. It returns the zero value for "".
func parseRetryID(id string) (p state.RetryPlace, err error) {
	subscription, position, ofTopic := strings.Cut(id, ":")
	if ofTopic {
		p.Subscription, _ = strconv.ParseUint(subscription, 16, 64) // the comparison below finds any error
	} else {
		position = id
	}
	p.Position, _ = strconv.ParseUint(position, 10, 64)
	if id != "" && showRetryID(p) != id {
		return p, badRequest(fmt.Errorf("%.60q is not an ID from the list of messages that wait for a retry", id))
	}
	return p, nil
}

// mayBrowse reports whether the caller may see what the messages of an address contain, such as their groups.
func (c caller) mayBrowse(name string) bool {
	mayOpen := !command.IsTemporary(name) || c.permit.Allows(command.PermManage, toCluster)
	return mayOpen && c.permit.Allows(command.PermBrowse, name)
}

func listRetries(a *api, w http.ResponseWriter, r *http.Request) error {
	after, err := parseRetryID(r.URL.Query().Get("after"))
	if err != nil {
		return err
	}
	var onlyOnHold bool
	if err := parameter(r.URL.Query(), "on-hold", input.Bool, &onlyOnHold); err != nil {
		return badRequest(err)
	}
	describe := state.RetryView.Describe
	if onlyOnHold {
		describe = state.RetryView.DescribeOnHold
	}
	if _, err := a.findAddress(r); err != nil {
		return err
	}
	name := r.PathValue("name")
	limit := 0
	if callerOf(r).mayBrowse(name) {
		limit = retriesPerPage
	}
	page, err := read(a, r, func(v *state.View) adminapi.WaitingRetries {
		groups, now := v.Retries(name).Groups(), a.now().UnixMilli()
		show := func(x *state.RetryInfo) adminapi.WaitingRetry { return showRetry(x, now) }
		return adminapi.WaitingRetries{
			Failing: groups.Failing, Total: groups.Retrying, OnHold: groups.OnHold,
			Serial: groups.Serial, Halted: groups.Halted, Sticky: groups.Sticky, AtMemoryLimit: groups.AtMemoryLimit,
			Retries: showAll(describe(v.Retries(name), after, limit, now), show),
		}
	})
	if err != nil {
		return err
	}
	if len(page.Retries) == retriesPerPage {
		page.Next = page.Retries[retriesPerPage-1].ID
	}
	return writeJSON(w, http.StatusOK, page)
}

// showRetry takes the wall-clock time in ms.
func showRetry(x *state.RetryInfo, now int64) adminapi.WaitingRetry {
	shown := adminapi.WaitingRetry{
		ID: showRetryID(x.RetryPlace), Subscription: x.SubscriptionName,
		Group: x.Group, HoldsGroup: x.HoldsGroup, HoldsAll: x.HoldsAll,
		Age: x.Age, Failures: x.Failures, LastError: x.LastError,
		Attempts:    max(x.Attempts, x.Failures), // the state counts returns, and a rejection is none
		NextAttempt: apivalue.Time(cmp.Or(x.Due, now)), State: adminapi.RetryDue,
	}
	switch {
	case x.InFlight:
		shown.State = adminapi.RetryInFlight
	case x.OnHold:
		shown.State = adminapi.RetryOnHold
	case x.Due != 0:
		shown.State = adminapi.RetryDelayed
	}
	return shown
}

func retryNow(a *api, w http.ResponseWriter, r *http.Request) error {
	var body adminapi.RetryNow
	if err := bodyOf(r, &body); err != nil {
		return badRequest(err)
	}
	if body.DeadLetter && body.Body != nil {
		return badRequest(errors.New("give either dead_letter or body, not both"))
	}
	if body.Group != "" && body.ID != "" {
		return badRequest(errors.New("give either id or group, not both"))
	}
	if _, err := a.findAddress(r); err != nil {
		return err
	}
	if err := a.mayOpen(r); err != nil {
		return err
	}
	end := endOneBackoff
	if body.ID == "" {
		end = endBackoffs
	}
	done, err := end(a, r, body)
	if err != nil {
		return err
	}
	return writeJSON(w, http.StatusOK, done)
}

func endOneBackoff(a *api, r *http.Request, body adminapi.RetryNow) (done adminapi.RetriedNow, err error) {
	name := r.PathValue("name")
	place, err := parseRetryID(body.ID)
	if err == nil && body.DeadLetter {
		// The caller may be able to read the dead-letter queue.
		err = a.require(r, command.PermConsume, name)
	}
	if err != nil {
		return done, err
	}
	c := &command.BackoffEnd{
		Address: name, Subscription: place.Subscription, DeadLetter: body.DeadLetter, Positions: []uint64{place.Position},
	}
	if body.Body != nil {
		if err := a.require(r, command.PermSend, name); err != nil {
			return done, err
		}
		c.User = callerOf(r).name
		if c.Body, err = a.encodeCorrection(r, place, body.Body); err != nil {
			return done, err
		}
	}
	e, err := a.change(r, c)
	if err == nil && e.Number == 0 {
		err = withStatus(http.StatusConflict, a.whyNotWaiting(r, body))
	} else if err == nil && body.Body != nil {
		a.logCorrection(r, body.ID, name)
	}
	return adminapi.RetriedNow{Messages: e.Number}, err
}

// whyNotWaiting returns the error for a message that BackoffEnd has skipped.
func (a *api) whyNotWaiting(r *http.Request, body adminapi.RetryNow) error {
	if body.Body != nil {
		return fmt.Errorf("message %s of %.300q is not on hold, so it was not corrected", body.ID, r.PathValue("name"))
	}
	cause := "it is due, held by a consumer, or gone"
	if body.DeadLetter {
		// If this read fails, the general cause still holds.
		level, _ := read(a, r, levelOf)
		if command.GiveUpAnyWaiting.In(level) {
			cause = "it has not failed, is gone, or is in flight; to keep it from going out again, pause the queue or topic"
		}
	}
	return fmt.Errorf("message %s of %.300q is not waiting for a retry: %s", body.ID, r.PathValue("name"), cause)
}

// endBackoffs makes as many messages due as one command can name.
func endBackoffs(a *api, r *http.Request, body adminapi.RetryNow) (done adminapi.RetriedNow, err error) {
	if body.DeadLetter || body.Body != nil {
		return done, badRequest(errors.New("dead_letter and body need the id of one message"))
	}
	after, err := parseRetryID(body.After)
	if err != nil {
		return done, err
	}
	c := &command.BackoffEnd{Address: r.PathValue("name")}
	places, err := read(a, r, func(v *state.View) []state.RetryPlace {
		all := v.Retries(c.Address).Places(after, command.MaxMoved)
		places := slices.DeleteFunc(slices.Clone(all), func(p state.RetryPlace) bool {
			return p.Subscription != all[0].Subscription
		})
		if n := len(places); n < len(all) || n == command.MaxMoved {
			done.Next = showRetryID(places[n-1])
		}
		if body.Group != "" {
			return v.Retries(c.Address).OfGroup(places, body.Group)
		}
		return places
	})
	if err != nil || len(places) == 0 {
		return done, err
	}
	c.Subscription = places[0].Subscription
	for _, place := range places {
		c.Positions = append(c.Positions, place.Position)
	}
	e, err := a.change(r, c)
	done.Messages = e.Number
	return done, err
}

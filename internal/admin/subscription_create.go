package admin

import (
	"cmp"
	"errors"
	"net/http"
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/message/selector"
)

func (a *api) createSubscription(w http.ResponseWriter, r *http.Request) error {
	var body adminapi.NewSubscription
	err := bodyOf(r, &body)
	c := &command.SubscriptionCreate{
		Topic: r.PathValue("name"), Name: body.Name, Container: body.Client, Shared: body.Shared || body.Client == "",
	}
	if err == nil && strings.TrimSpace(body.Selector) != "" {
		var s *selector.Selector
		if s, err = selector.Parse(body.Selector); err == nil {
			c.Filter, c.FilterText = s.AppendTo(nil), body.Selector
		}
	}
	if err != nil {
		return badRequest(err)
	}
	exists := func(v *state.View) bool {
		all := v.SubscriptionsOf(c.Topic, a.now().UnixMilli())
		return slices.ContainsFunc(all, func(s state.SubscriptionInfo) bool { return s.Name == c.Name })
	}
	slip := cmp.Or(adminapi.CheckNoStraySpace(c.Name), selector.CheckQuotes(body.Selector))
	if err := a.refuseIfNew(r, slip, exists); err != nil {
		return err
	}
	if c.User, err = a.subscriber(r, body.User); err != nil {
		return err
	}
	e, err := a.change(r, c)
	if err != nil {
		return err
	}
	if !e.Existed {
		a.logQueueChange(c.Topic, "subscription created")
	}
	return writeJSON(w, putStatus(e.Existed), adminapi.CreatedSubscription{
		Topic: c.Topic, Name: c.Name, User: c.User, Existed: e.Existed, MadePermanent: e.MadePermanent,
	})
}

// subscriber returns the owner of a new subscription, given the owner that the request names.
func (a *api) subscriber(r *http.Request, named string) (user string, err error) {
	who := callerOf(r)
	switch {
	case named != "" && named != who.name:
		return named, a.require(r, command.PermManage, toCluster)
	case named != "" || who.name != operator:
		return who.name, nil
	}
	// The node's own token belongs to no user, so the owner can be omitted only if it is unambiguous.
	users, err := read(a, r, (*state.View).Users)
	switch {
	case err != nil:
		return "", err
	case len(users) == 0:
		return command.Anonymous, nil
	case len(users) == 1:
		return users[0].Name, nil
	}
	return "", badRequest(errors.New(
		"a subscription belongs to the user whose consumers read it: name that user, for example with --user"))
}

func transferSubscription(a *api, w http.ResponseWriter, r *http.Request) error {
	var to adminapi.SubscriptionOwner
	if err := bodyOf(r, &to); err != nil || to.User == "" {
		return badRequest(cmp.Or(err, errors.New(`want {"user": "NAME"}`)))
	}
	c := &command.SubscriptionTransfer{Topic: r.PathValue("name"), ID: pathID(r), User: to.User}
	e, err := a.change(r, c)
	if err != nil {
		return err
	}
	if !e.Existed {
		a.Logger.Info("a subscription was handed to another user", "event", "audit.transferred", "user", callerOf(r).name,
			"peer", r.RemoteAddr, "topic", c.Topic, "subscription", showID(c.ID), "to", c.User)
	}
	return writeJSON(w, http.StatusOK, adminapi.Done{Name: c.Topic, Existed: true})
}

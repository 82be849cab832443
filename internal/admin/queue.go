package admin

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"strconv"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
)

func showQueue(q *state.Watched) adminapi.Queue {
	kind := adminapi.KindQueue
	if q.Topic {
		kind = adminapi.KindTopic
	}
	return adminapi.Queue{
		Name:           q.Name,
		Kind:           kind,
		Depth:          q.Depth,
		InFlight:       q.InFlight,
		Delayed:        q.Delayed,
		OnHold:         q.OnHold,
		Bytes:          q.Bytes,
		Mark:           showID(q.Mark),
		Consumers:      q.Links,
		Subscriptions:  q.Subscriptions,
		Ages:           adminapi.Ages(q.Ages),
		Stored:         q.Stored,
		Delivered:      q.Delivered,
		Redelivered:    q.Redelivered,
		Consumed:       q.Consumed,
		Expired:        q.Expired,
		Displaced:      q.Displaced,
		NoSubscription: q.NoSubscription,
		DuplicateIDs:   q.DuplicateIDs,
		OldestID:       q.OldestID,
		Paused:         q.Paused,
		Full:           q.Full || q.Refusing,
		Temporary:      q.Temporary,
		HeldBack:       q.HeldBack,
		Heaviest:       q.Heaviest,
		History:        showHistory(&q.History),
	}
}

// listVisible responds with a page of the items that of reads from the state, limited to those that the caller
// may view. show converts an item, and returns the address whose permission applies to it.
func listVisible[S, T any](a *api, w http.ResponseWriter, r *http.Request, key, tiebreak string,
	of func(*state.View, int64) []S, show func(*S) (T, string),
) error {
	found, err := read(a, r, func(v *state.View) []S { return of(v, a.now().UnixMilli()) })
	if err != nil {
		return err
	}
	all, who := make([]T, 0, len(found)), callerOf(r)
	for i := range found {
		if item, address := show(&found[i]); who.canView(address) {
			all = append(all, item)
		}
	}
	return writePage(w, r, key, tiebreak, all)
}

func (a *api) listQueues(w http.ResponseWriter, r *http.Request) error {
	return listAddresses(a, w, r, showQueue)
}

func (a *api) readQueue(w http.ResponseWriter, r *http.Request) error {
	q, err := a.findAddress(r)
	if err != nil {
		return err
	}
	return writeTagged(w, r, q)
}

func (a *api) createQueue(w http.ResponseWriter, r *http.Request) error {
	name, kind := r.PathValue("name"), r.URL.Query().Get("kind")
	if err := cmp.Or(adminapi.CheckName(name), adminapi.CheckNoPrefix(name)); err != nil {
		return badRequest(err)
	}
	routing, known := map[string]command.Routing{
		"": command.AnyRouting, adminapi.KindQueue: command.Anycast, adminapi.KindTopic: command.Multicast,
	}[kind]
	if !known {
		return badRequest(fmt.Errorf("kind %.60q: want queue or topic", kind))
	}
	if err := a.checkNewPattern(r, name, false); err != nil {
		return err
	}
	user, err := a.creator(r)
	if err != nil {
		return err
	}
	e, err := a.createWithRoutes(r, &command.QueueCreate{Name: name, Routing: routing, User: user})
	if err != nil {
		return err
	}
	if !e.Existed {
		a.logQueueChange(name, "made")
	}
	return writeJSON(w, putStatus(e.Existed), adminapi.Done{
		Name: name, Existed: e.Existed, MadePermanent: e.MadePermanent,
	})
}

func (a *api) logQueueChange(queue, what string) {
	a.Logger.Info("an operator changed a queue", "event", "queue.changed", "queue", queue, "change", what)
}

// changeQueue proposes a command about the path's queue, logs the change, and writes the response.
func (a *api) changeQueue(w http.ResponseWriter, r *http.Request, what string, c command.Command) error {
	if err := a.checkKind(r); err != nil {
		return err
	}
	e, err := a.change(r, c)
	if err != nil {
		return err
	}
	a.logQueueChange(r.PathValue("name"), what)
	removed := uint64(command.DetailOf[command.Removed](e))
	return writeJSON(w, http.StatusOK, adminapi.Done{Name: r.PathValue("name"), Existed: true, Removed: removed})
}

func (a *api) deleteQueue(w http.ResponseWriter, r *http.Request) error {
	if _, isHistory := command.CutHistory(r.PathValue("name")); isHistory {
		return withStatus(http.StatusConflict,
			errors.New("a history cannot be deleted: purge it, or set history=0 in the policy of its queue"))
	}
	allowed, err := a.allowanceOf(r)
	if err != nil {
		return err
	}
	return a.changeQueue(w, r, "deleted", &command.QueueDelete{Name: r.PathValue("name"), Allowed: allowed})
}

func (a *api) purgeQueue(w http.ResponseWriter, r *http.Request) error {
	if err := a.mayErase(r, nil); err != nil {
		return err
	}
	allowed, err := a.allowanceOf(r)
	if err != nil {
		return err
	}
	return a.changeQueue(w, r, "purged", &command.QueuePurge{Name: r.PathValue("name"), Allowed: allowed})
}

func (a *api) pauseQueue(w http.ResponseWriter, r *http.Request) error {
	what := "resumed"
	if r.Method == http.MethodPut {
		what = "paused"
	}
	return a.changeQueue(w, r, what, &command.QueuePause{Name: r.PathValue("name"), Paused: r.Method == http.MethodPut})
}

// showID formats an ID in hexadecimal, because not every JSON parser keeps 64-bit numbers exact.
func showID[T ~uint64](id T) string { return strconv.FormatUint(uint64(id), 16) }

// pathID parses the ID in the request's path. An invalid ID becomes a value that matches no object.
func pathID(r *http.Request) uint64 {
	id, _ := strconv.ParseUint(r.PathValue("id"), 16, 64)
	return id
}

func (a *api) listSubscriptions(w http.ResponseWriter, r *http.Request) error {
	return stateList[state.SubscriptionInfo, adminapi.Subscription]{
		key: "subscriptions", tiebreak: "topic", page: (*state.View).SubscriptionsPage,
		narrow: byAddress((*state.View).SubscriptionsOf, "topic"), show: showSubscription,
	}.write(a, w, r)
}

func showSubscription(s *state.SubscriptionInfo) (shown adminapi.Subscription, topic string) {
	return adminapi.Subscription{
		ID: showID(s.ID), Topic: s.Topic, Name: s.Name, User: s.Principal, Client: s.ContainerID,
		Durable: s.Durable, Shared: s.Shared, Depth: s.Depth, InFlight: s.InFlight, Consumers: s.Links,
		Paused: s.Paused, SelectorText: selectorText(s.Selector), Ages: adminapi.Ages(s.Ages), ExpiresIn: s.ExpiresIn,
		Undeclarable: s.Durable && !s.Declarable, Implicit: s.Implicit, Declared: s.Declared, Mark: showID(s.Mark),
	}, s.Topic
}

func changeSubscription(action command.SubscriptionAction, done string) handler {
	return func(a *api, w http.ResponseWriter, r *http.Request) error {
		allowed, err := a.allowanceOf(r)
		if err != nil {
			return err
		}
		c := &command.SubscriptionChange{Topic: r.PathValue("name"), ID: pathID(r), Action: action, Allowed: allowed}
		return a.changeQueue(w, r, "subscription "+done, c)
	}
}

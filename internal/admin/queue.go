package admin

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"strconv"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
)

// These are the kinds of a Queue.
const (
	KindQueue = "queue"
	KindTopic = "topic"
)

// Queue is a queue or a topic.
type Queue struct {
	Name string `json:"name"`
	Kind string `json:"kind"`
	// Depth counts all stored messages. InFlight counts those that a consumer or a prepared transaction holds,
	// and Delayed those that wait for their delivery time or a retry. OnHold counts those of the latter that wait for
	// an operator.
	Depth         uint64 `json:"depth"`
	InFlight      uint64 `json:"in_flight"`
	Delayed       uint64 `json:"delayed"`
	OnHold        uint64 `json:"on_hold,omitempty"`
	Bytes         uint64 `json:"bytes"`
	Consumers     int    `json:"consumers"`
	Subscriptions int    `json:"subscriptions"`
	Ages
	// Stored, Delivered, Redelivered and Consumed count messages since the responding node started.
	Stored      uint64 `json:"stored"`
	Delivered   uint64 `json:"delivered"`
	Redelivered uint64 `json:"redelivered"`
	Consumed    uint64 `json:"consumed"`
	// Expired and Displaced likewise count the messages that it has dropped. Those in Displaced gave way to newer ones
	// in a ring or a last-value queue.
	Expired   uint64 `json:"dropped_expired"`
	Displaced uint64 `json:"dropped_displaced"`
	// NoSubscription likewise counts the messages of a topic that met no subscription. It ignores selectors.
	NoSubscription uint64 `json:"no_subscription"`
	// DuplicateIDs counts the duplicate IDs that it remembers. They reach back for OldestID seconds.
	DuplicateIDs uint64 `json:"duplicate_ids"`
	OldestID     uint64 `json:"oldest_id_s"`
	// Workable counts the messages that consumers hold or that a new consumer could take. Lists and topics lack it.
	Workable *uint64 `json:"workable,omitempty"`
	// A Paused address delivers nothing. A Full address refuses messages, or gives its senders no credit. A
	// Temporary address is deleted when its connection closes.
	Paused    bool `json:"paused"`
	Full      bool `json:"full"`
	Temporary bool `json:"temporary"`
	// HeldBack means that its senders wait because the cluster is short of memory or disk space. Heaviest marks the
	// address that uses the most of it.
	HeldBack bool `json:"held_back,omitempty"`
	Heaviest bool `json:"heaviest,omitempty"`
	// History is absent unless a policy turns it on.
	History *QueueHistory `json:"message_history,omitempty"`
}

// Ages is the JSON form of state.Ages.
type Ages struct {
	Due       uint64 `json:"age_s"`
	Waiting   uint64 `json:"oldest_s"`
	Unsettled uint64 `json:"unsettled_s"`
}

func showQueue(q *state.Watched) Queue {
	kind := KindQueue
	if q.Topic {
		kind = KindTopic
	}
	return Queue{
		Name:           q.Name,
		Kind:           kind,
		Depth:          q.Depth,
		InFlight:       q.InFlight,
		Delayed:        q.Delayed,
		OnHold:         q.OnHold,
		Bytes:          q.Bytes,
		Consumers:      q.Links,
		Subscriptions:  q.Subscriptions,
		Ages:           Ages(q.Ages),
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
	if err := cmp.Or(CheckName(name), CheckNoPrefix(name)); err != nil {
		return badRequest(err)
	}
	routing, known := map[string]command.Routing{
		"": command.AnyRouting, KindQueue: command.Anycast, KindTopic: command.Multicast,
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
	return writeJSON(w, putStatus(e.Existed), Done{Name: name, Existed: e.Existed, MadePermanent: e.MadePermanent})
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
	return writeJSON(w, http.StatusOK, Done{Name: r.PathValue("name"), Existed: true, Removed: removed})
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

// Subscription describes a subscription of a topic. Name and Client are empty if it exists only while its
// consumer is attached.
type Subscription struct {
	ID        string `json:"id"`
	Topic     string `json:"topic"`
	Name      string `json:"name"`
	User      string `json:"user"`
	Client    string `json:"client"`
	Durable   bool   `json:"durable"`
	Shared    bool   `json:"shared"`
	Depth     uint64 `json:"depth"`
	InFlight  uint64 `json:"in_flight"`
	Consumers int    `json:"consumers"`
	Paused    bool   `json:"paused"`
	// SelectorText is equivalent to the subscription's selector, or empty.
	SelectorText string `json:"selector_text"`
	Ages
	// ExpiresIn is the time in seconds until subscription-expiry deletes it. It is absent unless that time is running.
	ExpiresIn *uint64 `json:"expires_in_s,omitempty"`
	// Undeclarable is true if it is durable, and has settings that only a consumer can ask for, such as no-local.
	Undeclarable bool `json:"undeclarable,omitempty"`
	// Implicit is true if a reader of TOPIC::NAME has created it, and creating it again can still add a selector.
	Implicit bool `json:"implicit,omitempty"`
	// Declared is true if an operator has created it, or created it again. No client can then replace or delete it.
	Declared bool `json:"declared"`
}

// showID formats an ID in hexadecimal, because not every JSON parser keeps 64-bit numbers exact.
func showID[T ~uint64](id T) string { return strconv.FormatUint(uint64(id), 16) }

// pathID parses the ID in the request's path. An invalid ID becomes a value that matches no object.
func pathID(r *http.Request) uint64 {
	id, _ := strconv.ParseUint(r.PathValue("id"), 16, 64)
	return id
}

func (a *api) listSubscriptions(w http.ResponseWriter, r *http.Request) error {
	return stateList[state.SubscriptionInfo, Subscription]{
		key: "subscriptions", tiebreak: "topic", page: (*state.View).SubscriptionsPage,
		narrow: byAddress((*state.View).SubscriptionsOf, "topic"), show: showSubscription,
	}.write(a, w, r)
}

func showSubscription(s *state.SubscriptionInfo) (shown Subscription, topic string) {
	return Subscription{
		ID: showID(s.ID), Topic: s.Topic, Name: s.Name, User: s.Principal, Client: s.ContainerID,
		Durable: s.Durable, Shared: s.Shared, Depth: s.Depth, InFlight: s.InFlight, Consumers: s.Links,
		Paused: s.Paused, SelectorText: selectorText(s.Selector), Ages: Ages(s.Ages), ExpiresIn: s.ExpiresIn,
		Undeclarable: s.Durable && !s.Declarable, Implicit: s.Implicit, Declared: s.Declared,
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

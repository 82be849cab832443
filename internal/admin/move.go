package admin

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
)

// maxSkips limits the work of one command. A message for one subscription must be skipped by each of the others.
const maxSkips = 10_000

func (a *api) moveMessages(w http.ResponseWriter, r *http.Request) error {
	var body adminapi.Move
	if err := bodyOf(r, &body); err != nil {
		return badRequest(err)
	}
	to, name, qualified := strings.Cut(body.To, "::")
	if err := a.mayOpen(r); err != nil {
		return err
	}
	if body.To != "" {
		if err := a.require(r, command.PermSend, to); err != nil {
			return err
		}
	}
	c := command.Move{
		From: r.PathValue("name"), Incarnation: command.Incarnation(body.Incarnation), To: to,
		Keep: body.Keep, Key: body.Key, User: callerOf(r).withQuotas(),
	}
	_, erases := command.CutHistory(c.From)
	consumes := to == "" && r.URL.Query().Get("consumed") == "true"
	if erases && consumes {
		return withStatus(http.StatusConflict, errors.New("records cannot be consumed: use oncemq msg browse or msg replay"))
	}
	if len(body.Positions) > 0 {
		if err := a.mayErase(r, body.Positions); err != nil {
			return err
		}
	}
	recorded, err := read(a, r, func(v *state.View) bool { return v.History(c.From).Retention != 0 })
	if err != nil {
		return err
	}
	if recorded {
		c.User, c.Consumes = callerOf(r).name, consumes
	}
	if body.Body != nil {
		if len(body.Positions) != 1 || to == "" || body.Keep || erases {
			return badRequest(errors.New("body needs one position of a queue and a destination, without keep"))
		}
		c.User = callerOf(r).name
		if c.Body, err = a.encodeCorrection(r, state.RetryPlace{Position: body.Positions[0]}, body.Body); err != nil {
			return err
		}
	}
	batches := [][]uint64{body.Positions}
	if qualified || body.Subscription != "" {
		target, err := a.moveTarget(r, to, name, body.Subscription)
		if err != nil {
			return err
		}
		c.Subscription = target.ids[0]
		if len(body.Positions) <= command.MaxMoved {
			batches = slices.Collect(slices.Chunk(body.Positions, max(1, maxSkips/target.total)))
		}
	}
	var done adminapi.Moved
	for len(batches) > 0 {
		batch := c
		batch.Positions = batches[0]
		e, err := a.Node.Request(r.Context(), &batch)
		if err := failureOf(e, err, adviseCheck); err != nil {
			return a.explainMove(r, &batch, err)
		}
		moved := command.DetailOf[command.Moved](e)
		done = adminapi.Moved{
			Messages: done.Messages + moved.Kept, Displaced: done.Displaced + moved.Displaced, Full: e.Pending,
		}
		if done.Full {
			break
		}
		if moved.StoppedAt > 0 {
			batches[0] = batches[0][moved.StoppedAt:]
		} else {
			batches = batches[1:]
		}
	}
	if erases {
		a.logQueueChange(c.From, fmt.Sprintf("%d records erased", done.Messages))
	}
	if body.Body != nil && done.Messages+done.Displaced > 0 {
		a.logCorrection(r, strconv.FormatUint(body.Positions[0], 10), body.To)
	}
	return writeJSON(w, http.StatusOK, done)
}

// explainMove corrects the refusal of a move to a topic, which the state words as if there were no such address.
func (a *api) explainMove(r *http.Request, c *command.Move, refused error) error {
	if adminapi.StatusOf(refused) != http.StatusNotFound || c.Subscription != 0 {
		return refused
	}
	isTopic, _ := read(a, r, func(v *state.View) bool { // without an answer, the refusal stays as it is
		q, _ := v.Watch(c.To, a.now().UnixMilli())
		return q.Topic
	})
	if !isTopic {
		return refused
	}
	return withStatus(http.StatusNotFound,
		fmt.Errorf("%.300q is a topic: name one of its subscriptions, as TOPIC::NAME, or a queue", c.To))
}

// moveTargets is the result of state.View.MoveTargets.
type moveTargets struct {
	ids   []uint64
	total int
}

// moveTarget finds the one subscription that has the ID or, if id is empty, the name.
func (a *api) moveTarget(r *http.Request, topic, name, id string) (moveTargets, error) {
	number, err := strconv.ParseUint(id, 16, 64)
	if id != "" && (err != nil || number == 0) {
		return moveTargets{}, badRequest(fmt.Errorf("subscription %.60q: want an ID from the list of subscriptions", id))
	}
	notFound := fmt.Errorf("topic %.300q has no subscription %.300q; see oncemq sub ls", topic, name+id)
	found, err := find(a, r, notFound, func(v *state.View) (x moveTargets, ok bool) {
		x.ids, x.total = v.MoveTargets(topic, name, number)
		return x, len(x.ids) > 0
	})
	if len(found.ids) > 1 {
		return found, withStatus(http.StatusConflict, fmt.Errorf("topic %.300q has %d subscriptions named %.300q: "+
			"select one by its ID, which oncemq sub ls -o wide shows", topic, len(found.ids), name))
	}
	return found, err
}

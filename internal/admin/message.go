package admin

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/admin/apivalue"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/input"
	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/message/selector"
)

// listedSlice is a Slice with its messages.
type listedSlice struct {
	adminapi.Slice
	messages []listedMessage
}

// listedMessage is a Message whose Encoded has yet to be read from the disk.
type listedMessage struct {
	adminapi.Message
	size uint32 // of Encoded, known before it is read
	// storedIn and storedAs say where Encoded is, unless they are 0. A topic keeps its scheduled messages apart.
	storedIn command.Incarnation
	storedAs uint64
}

// maxTextHeaders is how much the rest of a text message may add to MaxSend.
const maxTextHeaders = 16 << 10

func (a *api) send(w http.ResponseWriter, r *http.Request) error {
	var body adminapi.Send
	name, limit := r.PathValue("name"), adminapi.MaxSend
	err := cmp.Or(adminapi.CheckName(name), bodyOf(r, &body))
	if err == nil && body.Text != nil && len(body.Encoded) > 0 {
		err = errors.New("give either encoded or text, not both")
	} else if err == nil && body.Text != nil {
		body.Encoded, err = a.Codec.Compose(body.Text)
		if len(body.Text.Body) <= adminapi.MaxSend {
			limit += maxTextHeaders
		}
	}
	limit = min(limit, cmp.Or(int(callerOf(r).permit.Limits.MessageBytes), limit))
	if n := len(body.Encoded); err == nil && (n == 0 || n > limit) {
		err = fmt.Errorf("the message is %d bytes; this operation accepts 1 to %d", n, limit)
	}
	var sections message.Sections
	if err == nil {
		sections, err = message.ParseSections(body.Encoded, message.Limits{})
	}
	if err != nil {
		return badRequest(err)
	}
	if err := a.awaitSendRate(w, r); err != nil {
		return err
	}
	level, err := read(a, r, levelOf)
	if err != nil {
		return err
	}
	head, _ := sections.NumericHead()
	publish := &command.Publish{Address: name, Message: sections.WithHead(head), User: callerOf(r).withQuotas()}
	if command.PublishNamesUser.In(level) {
		publish.User = callerOf(r).name // a policy may stamp it on the message
	}
	e, err := a.Node.Request(r.Context(), publish)
	if err := failureOf(e, err, adviseCheck); adminapi.StatusOf(err) == http.StatusNotFound {
		return withStatus(http.StatusNotFound, cmp.Or(adminapi.CheckNoPrefix(name), err))
	} else if err != nil {
		return err
	}
	done := adminapi.Done{Name: name, Existed: e.Existed, DeadLetter: e.Reason}
	if callerOf(r).canView(name) {
		done.Unmatched = a.isUnmatched(r.Context(), name, &sections)
	}
	return writeJSON(w, putStatus(e.Existed), done)
}

// isUnmatched reports whether an address is a topic, and none of its subscriptions selects a message. The state does
// not know that at the send, because it tests selectors later. The result is false if the state cannot be read.
func (a *api) isUnmatched(ctx context.Context, name string, m *message.Sections) bool {
	now, subscriptions := a.now().UnixMilli(), []state.SubscriptionInfo(nil)
	isTopic, _ := Ask(ctx, a.Node.ReadStale, func(v *state.View) bool {
		q, _ := v.Watch(name, now)
		subscriptions = v.SubscriptionsOf(name, now)
		return q.Topic
	})
	fields := &selector.Message{
		Header: m.Header, MessageAnnotations: m.MessageAnnotations,
		Properties: m.Properties, ApplicationProperties: m.ApplicationProperties,
	}
	return isTopic && !slices.ContainsFunc(subscriptions, func(s state.SubscriptionInfo) bool {
		filter, err := selector.Decode(s.Selector.Form)
		return len(s.Selector.Form) == 0 || err != nil || filter.Match(fields)
	})
}

// mayOpen protects the messages of a temporary address, which over AMQP only its own connection can read. Here
// it requires manage on the cluster, because such a user could read them from a backup anyway.
func (a *api) mayOpen(r *http.Request) error {
	if !command.IsTemporary(r.PathValue("name")) {
		return nil
	}
	return a.require(r, command.PermManage, toCluster)
}

// sliceQuery selects a slice of a queue. filter is nil to select all messages.
type sliceQuery struct {
	incarnation, after uint64
	filter             *selector.Selector
	reader             state.Reader
	subscription       uint64
	period             state.Period
}

// sliceQueryOf parses a request's parameters, and checks the further permissions that they need.
func (a *api) sliceQueryOf(r *http.Request) (q sliceQuery, err error) {
	if err := a.mayOpen(r); err != nil {
		return q, err
	}
	q.reader = state.Reader{User: callerOf(r).name, Permit: callerOf(r).permit}
	for key, number := range map[string]*uint64{"incarnation": &q.incarnation, "after": &q.after} {
		text := cmp.Or(r.FormValue(key), "0")
		if *number, err = strconv.ParseUint(text, 10, 64); err != nil {
			return q, badRequest(fmt.Errorf("%s %q: want a number from an earlier response", key, text))
		}
	}
	if text := r.FormValue("selector"); strings.TrimSpace(text) != "" {
		if q.filter, err = selector.Parse(text); err != nil {
			return q, badRequest(err)
		}
	}
	if err := a.narrow(&q, r); err != nil {
		return q, badRequest(err)
	}
	if q.subscription == 0 {
		return q, nil
	}
	// The topic's messages are open to the caller, but not how far a subscription has come with them.
	return q, a.require(r, command.PermView, r.PathValue("name"))
}

// narrow reads the parameters of a Narrowing into q.
func (a *api) narrow(q *sliceQuery, r *http.Request) error {
	query, now, p := r.URL.Query(), a.now().UnixMilli(), &q.period
	var errs [4]error
	p.Since, errs[0] = apivalue.ParseTimeOrAge(query.Get("since"), now)
	p.Until, errs[1] = apivalue.ParseTimeOrAge(query.Get("until"), now)
	errs[2] = parameter(query, "newest-first", input.Bool, &p.NewestFirst)
	q.subscription, errs[3] = apivalue.ParseSubscriptionID(query.Get("subscription"))
	name, isHistory := command.CutHistory(r.PathValue("name"))
	switch {
	case !isHistory && *p != (state.Period{}):
		return fmt.Errorf("only a history can be browsed by time, such as %.300q", command.HistoryName(name))
	case p.Until != 0 && p.Until <= p.Since:
		return errors.New("since must be before until")
	}
	return cmp.Or(errs[:]...)
}

// read returns the slice without the message bodies, which are not in memory [4.7].
func (q sliceQuery) read(v *state.View, queue string) (listedSlice, bool) {
	found, ok := v.List(nil, state.BrowseQuery{
		Name: queue, Incarnation: command.Incarnation(q.incarnation), After: q.after, Limit: command.MaxMoved,
		Match: q.filter, Reader: &q.reader, Subscription: q.subscription, Period: q.period,
	})
	slice := adminapi.Slice{
		Incarnation: uint64(found.Incarnation), Next: found.Next, More: found.More, Hidden: found.Hidden,
		Narrowed: q.subscription != 0 || q.period != state.Period{},
		End:      adminapi.EndOf(v, queue, found.Incarnation).String(),
	}
	return listedSlice{slice, messagesOf(v, queue, found.Messages)}, ok
}

// messagesOf converts the messages that v has listed for a queue.
func messagesOf(v *state.View, queue string, list []command.Browsed) (messages []listedMessage) {
	for _, x := range list {
		storedIn, storedAs := v.StoredAs(queue, x.Position)
		m := adminapi.Message{
			Position: x.Position, Count: x.Count, Held: x.Held, Delayed: x.Delayed, Overlay: x.Overlay,
			Arrived: apivalue.Time(x.Arrived), Backoff: x.Delayed && x.Due == 0, GroupLocked: x.GroupLocked,
			// A sender can name a year that JSON cannot hold.
			Due: apivalue.Time(min(x.Due, command.MaxWall-1)), Expires: apivalue.Time(min(x.Expires, command.MaxWall-1)),
		}
		messages = append(messages, listedMessage{Message: m, size: x.Size, storedIn: storedIn, storedAs: storedAs})
	}
	return messages
}

// readSlice reads a slice of the path's queue.
func (a *api) readSlice(r *http.Request, q sliceQuery) (listedSlice, error) {
	name := r.PathValue("name")
	gone := noAddress(adminapi.KindQueue, name, "it may have been deleted")
	if q.subscription != 0 {
		gone = fmt.Errorf("%.300q has no subscription %x; it may have been deleted", name, q.subscription)
	}
	return find(a, r, gone, func(v *state.View) (listedSlice, bool) { return q.read(v, name) })
}

// browse writes one line of JSON for each message of a slice, and then one for the Slice.
func (a *api) browse(w http.ResponseWriter, r *http.Request) error {
	q, err := a.sliceQueryOf(r)
	if err != nil {
		return err
	}
	slice, err := a.readSlice(r, q)
	if err != nil {
		return err
	}
	w.Header().Set("Content-Type", adminapi.LinesType)
	out := &deadlineWriter{w: w, control: http.NewResponseController(w)}
	for i := range slice.messages {
		x := &slice.messages[i]
		var err error
		if r.FormValue("bodies") == "false" {
			err = writeLine(out, &x.Message)
		} else {
			err = a.withMessage(r.Context(), slice.Incarnation, x, func() error { return writeLine(out, &x.Message) })
		}
		if err != nil && !errors.Is(err, command.ErrNoMessage) {
			panic(http.ErrAbortHandler) // the client notices that the last line is missing
		}
	}
	if err := json.NewEncoder(out).Encode(&slice.Slice); err != nil {
		panic(http.ErrAbortHandler)
	}
	return nil
}

// writeLine writes the message as a line of JSON. It encodes a large one in pieces, because package json would need
// several times its size.
func writeLine(w io.Writer, m *adminapi.Message) error {
	const piece = 48 << 10 // a multiple of 3, so that base64 adds no padding
	if len(m.Encoded) <= piece {
		return json.NewEncoder(w).Encode(m)
	}
	head := *m
	head.Encoded = []byte{}
	line, err := json.Marshal(&head)
	if err != nil {
		return err
	}
	const end = `"}` // Encoded is the last field
	line = line[:len(line)-len(end)]
	for part := range slices.Chunk(m.Encoded, piece) {
		line = base64.StdEncoding.AppendEncode(line, part)
		if _, err := w.Write(line); err != nil {
			return err
		}
		line = line[:0]
	}
	_, err = io.WriteString(w, end+"\n")
	return err
}

package admin

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/oncemq/oncemq/internal/admin/apivalue"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/input"
	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/message/selector"
)

// Slice is a batch of a queue's messages, in queue order.
type Slice struct {
	// Incarnation distinguishes the queue from earlier and later queues with the same name.
	Incarnation uint64 `json:"incarnation"`
	// Next is the value of the parameter after for the following slice. More reports that more messages may
	// follow.
	Next uint64 `json:"next" format:"uint64"`
	More bool   `json:"more"`
	// Hidden reports that records were passed over which the caller may not read.
	Hidden bool `json:"hidden,omitempty"`
	// Narrowed confirms the parameters since, until, newest-first and subscription.
	Narrowed bool `json:"narrowed,omitempty"`
	// End marks the present end of the queue, for a Retry.
	End string `json:"end,omitempty"`

	Messages []Message `json:"-"`
}

// Message is one message of a Slice.
type Message struct {
	Position uint64 `json:"position" format:"uint64"`
	// Count is the delivery count. Held reports that a consumer holds the message.
	Count uint32 `json:"count,omitempty"`
	Held  bool   `json:"held,omitempty"`
	// Delayed reports that the message is waiting for its delivery time or a redelivery delay.
	Delayed bool `json:"delayed,omitempty"`
	// Due is the delivery time of a delayed message. Backoff reports that it waits for a redelivery delay instead.
	Due     time.Time `json:"due,omitzero"`
	Backoff bool      `json:"backoff,omitempty"`
	// GroupLocked reports that a message of its group waits for a retry, or that one of its serial group is out.
	GroupLocked bool `json:"group_locked,omitempty"`
	// Expires is when the message expires in this queue, if it does.
	Expires time.Time `json:"expires,omitzero"`
	// Arrived is when the message entered the queue, to the second. It is absent for a message that was stored
	// below feature level 4.
	Arrived time.Time `json:"arrived,omitzero"`
	// Overlay is an encoded AMQP map of the annotations that were added after the message was stored. Encoded
	// is the message itself.
	Overlay []byte `json:"overlay,omitempty"`
	Encoded []byte `json:"encoded"`

	size uint32 // of Encoded, known before it is read
	// storedIn and storedAs say where Encoded is, unless they are 0. A topic keeps its scheduled messages apart.
	storedIn command.Incarnation
	storedAs uint64
}

// Send is a message to store. Encoded has all of its AMQP sections, as on the wire.
type Send struct {
	Encoded []byte `json:"encoded"`
	// Text replaces Encoded, for callers that cannot encode AMQP.
	Text *TextMessage `json:"text,omitempty"`
}

const (
	// maxSend is the size limit of an encoded message in a Send, and of a text's body, in bytes.
	maxSend = 512 << 10
	// maxTextHeaders is how much the rest of a text message may add.
	maxTextHeaders = 16 << 10
)

func (a *api) send(w http.ResponseWriter, r *http.Request) error {
	var body Send
	name, limit := r.PathValue("name"), maxSend
	err := cmp.Or(CheckName(name), bodyOf(r, &body))
	if err == nil && body.Text != nil && len(body.Encoded) > 0 {
		err = errors.New("give either encoded or text, not both")
	} else if err == nil && body.Text != nil {
		body.Encoded, err = a.Codec.Compose(body.Text)
		if len(body.Text.Body) <= maxSend {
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
	if err := failureOf(e, err, adviseCheck); StatusOf(err) == http.StatusNotFound {
		return withStatus(http.StatusNotFound, cmp.Or(CheckNoPrefix(name), err))
	} else if err != nil {
		return err
	}
	done := Done{Name: name, Existed: e.Existed, DeadLetter: e.Reason}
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
func (q sliceQuery) read(v *state.View, queue string) (Slice, bool) {
	found, ok := v.List(nil, state.BrowseQuery{
		Name: queue, Incarnation: command.Incarnation(q.incarnation), After: q.after, Limit: command.MaxMoved,
		Match: q.filter, Reader: &q.reader, Subscription: q.subscription, Period: q.period,
	})
	return Slice{
		Incarnation: uint64(found.Incarnation), Next: found.Next, More: found.More, Hidden: found.Hidden,
		Narrowed: q.subscription != 0 || q.period != state.Period{},
		Messages: messagesOf(v, queue, found.Messages),
		End:      EndMark{uint64(found.Incarnation), v.NextPositions(queue)}.String(),
	}, ok
}

// messagesOf converts the messages that v has listed for a queue.
func messagesOf(v *state.View, queue string, list []command.Browsed) (messages []Message) {
	for _, x := range list {
		storedIn, storedAs := v.StoredAs(queue, x.Position)
		messages = append(messages, Message{
			Position: x.Position, Count: x.Count, Held: x.Held, Delayed: x.Delayed, Overlay: x.Overlay,
			Arrived: apivalue.Time(x.Arrived), size: x.Size, Backoff: x.Delayed && x.Due == 0, GroupLocked: x.GroupLocked,
			storedIn: storedIn, storedAs: storedAs,
			// A sender can name a year that JSON cannot hold.
			Due: apivalue.Time(min(x.Due, command.MaxWall-1)), Expires: apivalue.Time(min(x.Expires, command.MaxWall-1)),
		})
	}
	return messages
}

// readSlice reads a slice of the path's queue.
func (a *api) readSlice(r *http.Request, q sliceQuery) (Slice, error) {
	name := r.PathValue("name")
	gone := noAddress(KindQueue, name, "it may have been deleted")
	if q.subscription != 0 {
		gone = fmt.Errorf("%.300q has no subscription %x; it may have been deleted", name, q.subscription)
	}
	return find(a, r, gone, func(v *state.View) (Slice, bool) { return q.read(v, name) })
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
	w.Header().Set("Content-Type", linesType)
	out := &deadlineWriter{w: w, control: http.NewResponseController(w)}
	for i := range slice.Messages {
		x := &slice.Messages[i]
		var err error
		if r.FormValue("bodies") == "false" {
			err = x.writeLine(out)
		} else {
			err = a.withMessage(r.Context(), slice.Incarnation, x, func() error { return x.writeLine(out) })
		}
		if err != nil && !errors.Is(err, command.ErrNoMessage) {
			panic(http.ErrAbortHandler) // the client notices that the last line is missing
		}
	}
	if err := json.NewEncoder(out).Encode(&slice); err != nil {
		panic(http.ErrAbortHandler)
	}
	return nil
}

// writeLine writes the message as a line of JSON. It encodes a large one in pieces, because package json would need
// several times its size.
func (m *Message) writeLine(w io.Writer) error {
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

// Browse selects a slice of a queue's messages.
type Browse struct {
	Queue, Selector string
	// Incarnation is 0 or that of an earlier slice. The slice starts after the position After.
	Incarnation, After uint64
	// NoBodies leaves Message.Encoded out.
	NoBodies bool
	Narrow   Narrowing
}

// Narrowing limits a Browse to a period or a subscription.
type Narrowing struct {
	// Since and Until are as in a ReplayRequest. They and NewestFirst need a history.
	Since, Until string
	NewestFirst  bool
	// Subscription is the ID of one of a topic's subscriptions.
	Subscription string
}

// Before returns the value for Browse.After with which a slice starts at a position, if that has a message.
func Before(position uint64) uint64 {
	if position == 1 {
		return math.MaxUint64 - 1 // the end of the next higher priority; 0 would mean the head of the queue
	}
	return position - 1
}

// Browse requests one slice and calls fn for each message. With a Failover, an interrupted slice continues on
// another node. The error is a *StatusError, fn's error, or a connection error. After a connection error the
// caller may browse again from the last position that fn saw.
func (c Client) Browse(ctx context.Context, b Browse, fn func(*Message) error) (slice Slice, err error) {
	var stopped error // fn's error, which must not cause a failover even if fn made a request
	err = c.onAnyNode(ctx, http.MethodGet, Path("queues"), func(node Client) (err error) {
		slice, err = node.browseOnce(ctx, b, func(m *Message) error {
			stopped, b.After = fn(m), m.Position
			return stopped
		})
		if stopped != nil {
			return nil
		}
		return err
	})
	return slice, cmp.Or(stopped, err)
}

func (c Client) browseOnce(ctx context.Context, b Browse, fn func(*Message) error) (Slice, error) {
	path := fmt.Sprintf("%s?incarnation=%d&after=%d&bodies=%t&selector=%s", Path("queues", b.Queue, "messages"),
		b.Incarnation, b.After, !b.NoBodies, url.QueryEscape(b.Selector))
	if n := b.Narrow; n != (Narrowing{}) {
		path += fmt.Sprintf("&since=%s&until=%s&newest-first=%t&subscription=%s",
			url.QueryEscape(n.Since), url.QueryEscape(n.Until), n.NewestFirst, url.QueryEscape(n.Subscription))
	}
	resp, err := c.Open(ctx, http.MethodGet, path, nil)
	if err != nil {
		return Slice{}, err
	}
	defer resp.Body.Close()
	for d := json.NewDecoder(resp.Body); ; {
		var x struct {
			Message
			Slice
		}
		if err := d.Decode(&x); err != nil {
			if errors.Is(err, io.EOF) {
				err = io.ErrUnexpectedEOF
			}
			return Slice{}, fmt.Errorf("reading messages of queue %q: %w", b.Queue, err)
		}
		if x.Incarnation != 0 {
			return x.Slice, nil
		}
		if err := fn(&x.Message); err != nil {
			return Slice{}, err
		}
	}
}

package admin

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/input"
	"github.com/oncemq/oncemq/internal/message/selector"
)

// Codec converts between stored messages and text, for callers that cannot decode AMQP. Package diagnose implements it.
type Codec interface {
	// Describe returns a message with its whole body, which may share memory with m. Other long values are cut short.
	Describe(queue string, m *adminapi.Message) adminapi.MessageDetail
	// Summarize returns a short description, which shares no memory with m.
	Summarize(queue string, m *adminapi.Message) adminapi.MessageSummary
	// Compose encodes a message. Its errors are the caller's fault.
	Compose(m *adminapi.TextMessage) ([]byte, error)
}

const (
	// previewBytes and previewSlices end a page early, so that large messages or a rare selector cannot stall it.
	previewBytes  = 16 << 20
	previewSlices = 40
	// defaultBodyPart and maxBodyPart are lengths of MessageDetail.Body.
	defaultBodyPart = 64 << 10
	maxBodyPart     = 4 << 20
)

func listPreviews(a *api, w http.ResponseWriter, r *http.Request) error {
	size := uint64(25)
	err := parameter(r.URL.Query(), "page-size", input.Number, &size)
	if err != nil || size < 1 || size > command.MaxMoved {
		return badRequest(fmt.Errorf("page-size must be 1 to %d", command.MaxMoved))
	}
	q, err := a.sliceQueryOf(r)
	if err != nil {
		return err
	}
	page, read := adminapi.Previews{Messages: []adminapi.MessageSummary{}}, 0
	for range previewSlices {
		s, err := a.readSlice(r, q)
		if err != nil {
			return err
		}
		page.Incarnation = strconv.FormatUint(s.Incarnation, 10)
		page.Hidden = page.Hidden || s.Hidden
		for _, m := range s.messages {
			if uint64(len(page.Messages)) == size || read >= previewBytes {
				return writeJSON(w, http.StatusOK, page)
			}
			page.Next = strconv.FormatUint(m.Position, 10)
			err = a.withMessage(r.Context(), s.Incarnation, &m, func() error {
				read += len(m.Encoded)
				page.Messages = append(page.Messages, a.Codec.Describe(r.PathValue("name"), &m.Message).Message)
				return nil
			})
			if err != nil && !errors.Is(err, command.ErrNoMessage) {
				return unavailable(err)
			}
		}
		q.incarnation = s.Incarnation
		q.after = s.Next
		page.Next = strconv.FormatUint(s.Next, 10)
		if !s.More {
			page.Next = ""
			break
		}
	}
	if len(page.Messages) == 0 {
		page.Hint = selector.Hint(r.FormValue("selector"))
	}
	return writeJSON(w, http.StatusOK, page)
}

func showMessage(a *api, w http.ResponseWriter, r *http.Request) error {
	offset, length := uint64(0), uint64(defaultBodyPart)
	position, err := strconv.ParseUint(r.PathValue("id"), 10, 64)
	if err != nil || position == 0 {
		err = fmt.Errorf("%.60q is not a position; oncemq msg browse lists the positions", r.PathValue("id"))
	}
	err = cmp.Or(err, parameter(r.URL.Query(), "body-offset", input.Number, &offset),
		parameter(r.URL.Query(), "body-length", input.Number, &length))
	if err != nil || length > maxBodyPart {
		return badRequest(cmp.Or(err, fmt.Errorf("body-length must be at most %d", maxBodyPart)))
	}
	q, err := a.sliceQueryOf(r)
	if err != nil {
		return err
	}
	return a.withMessageAt(r, q, position, func(incarnation uint64, m *adminapi.Message) error {
		d := a.Codec.Describe(r.PathValue("name"), m)
		d.Incarnation, d.BodyBytes = strconv.FormatUint(incarnation, 10), uint64(len(d.Body))
		d.BodyOffset = min(offset, d.BodyBytes)
		d.Body = d.Body[d.BodyOffset:min(d.BodyOffset+length, d.BodyBytes)]
		return writeJSON(w, http.StatusOK, d)
	})
}

// withMessageAt calls fn with the message at a position of the path's address, or fails with status 404.
func (a *api) withMessageAt(
	r *http.Request, q sliceQuery, position uint64, fn func(incarnation uint64, m *adminapi.Message) error,
) error {
	name := r.PathValue("name")
	gone := fmt.Errorf("queue %.300q has no message at position %d: it was consumed, moved or has expired", name, position)
	found, err := find(a, r, gone, func(v *state.View) (listedSlice, bool) { return q.messageAt(v, name, position) })
	if err != nil {
		return err
	}
	m := &found.messages[0]
	err = a.withMessage(r.Context(), found.Incarnation, m, func() error { return fn(found.Incarnation, &m.Message) })
	if errors.Is(err, command.ErrNoMessage) {
		return withStatus(http.StatusNotFound, gone)
	}
	return err
}

// messageAt returns a slice whose only message is at the position.
func (q sliceQuery) messageAt(v *state.View, queue string, position uint64) (listedSlice, bool) {
	from := sliceQuery{
		incarnation: q.incarnation, reader: q.reader, subscription: q.subscription, after: adminapi.Before(position),
	}
	s, _ := from.read(v, queue)
	s.messages = slices.DeleteFunc(s.messages, func(x listedMessage) bool { return x.Position != position })
	return s, len(s.messages) == 1
}

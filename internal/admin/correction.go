package admin

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"mime"
	"net/http"
	"strings"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/input"
	"github.com/oncemq/oncemq/internal/message"
)

// A correction is the new body of a message on hold or of a dead letter: its text or bytes, without any AMQP encoding.

// encodeCorrection returns the body section for a message of the path's address, of the same type as its present one.
func (a *api) encodeCorrection(r *http.Request, at state.RetryPlace, body []byte) (section []byte, err error) {
	limit := min(adminapi.MaxCorrection, int(cmp.Or(callerOf(r).permit.Limits.MessageBytes, adminapi.MaxCorrection)))
	if len(body) == 0 || len(body) > limit {
		return nil, badRequest(fmt.Errorf("the new body is %d bytes; want 1 to %d", len(body), limit))
	}
	err = a.withMessageAt(r, sliceQuery{subscription: at.Subscription}, at.Position,
		func(_ uint64, m *adminapi.Message) error {
			old, err := message.ParseSections(m.Encoded, message.Limits{})
			if err == nil {
				section, err = encodeLike(&old, body)
			}
			if err != nil {
				return badRequest(fmt.Errorf("message %d was not corrected: %w", at.Position, err))
			}
			return nil
		})
	return section, err
}

// encodeLike keeps the form of the old body, because that decides the message's type in JMS and the other clients.
func encodeLike(old *message.Sections, body []byte) ([]byte, error) {
	value := message.SectionValue(old.Body)
	_, isTextOrBytes := value.Text()
	isString := old.BodyKind == message.BodyValue && value.Name() != nil
	if old.BodyKind == message.BodySequence || (old.BodyKind == message.BodyValue && !isTextOrBytes && !value.IsNull()) {
		return nil, errors.New("only text and bytes can be replaced, and its body is a map, a list or a number")
	}
	// ParseSections has checked the properties, so an error only means that there are none.
	properties, _ := message.DecodeProperties(old.Properties, message.Limits{})
	kind, _, _ := mime.ParseMediaType(string(properties.ContentType)) // a malformed one says nothing about the body
	if properties.ContentEncoding != "" {
		kind = ""
	}
	isJSON := kind == "application/json" || strings.HasSuffix(kind, "+json")
	if isString || isJSON || strings.HasPrefix(kind, "text/") {
		var err error
		if body, err = asText(body, isJSON); err != nil {
			return nil, err
		}
	}
	switch {
	case isString:
		return message.AppendAMQPValue(nil, string(body)), nil
	case old.BodyKind == message.BodyValue:
		return message.AppendAMQPValue(nil, body), nil
	}
	return message.AppendData(nil, body), nil
}

// asText returns body as UTF-8, without the line break with which an editor ends a file.
func asText(body []byte, isJSON bool) ([]byte, error) {
	text, err := input.Read(bytes.NewReader(body), adminapi.MaxCorrection)
	if err != nil {
		return nil, fmt.Errorf("its body is text, and the new one is not: %w", err)
	}
	if isJSON {
		if err := json.Unmarshal(text, new(json.RawMessage)); err != nil {
			return nil, fmt.Errorf("its body is JSON, and the new one is not: %w", err)
		}
	}
	return bytes.TrimSuffix(text, []byte("\n")), nil
}

// logCorrection writes the audit event for a message of the path's address, which has gone on to the address to.
func (a *api) logCorrection(r *http.Request, id, to string) {
	a.Logger.Info("an operator corrected the body of a message", "event", "audit.corrected",
		"user", callerOf(r).name, "queue", r.PathValue("name"), "message", id, "to", to)
}

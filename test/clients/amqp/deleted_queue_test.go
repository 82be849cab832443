package amqp

import (
	"errors"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func deleteQueue(t *testing.T, queue string) {
	t.Helper()
	check(t,
		adminapi.Call(t.Context(), adminAddress, http.MethodDelete, "/api/v1/queues/"+url.PathEscape(queue), nil, nil))
}

// Row 39.
func TestSenderOfADeletedQueueIsDetached(t *testing.T) {
	q := queueName(t)
	l := open(t).begin().sender(q)
	deleteQueue(t, q)
	if err := l.wantDetach(amqp.ErrCondResourceDeleted); !strings.Contains(err.Description, q) {
		t.Errorf("the error %q does not name the queue", err.Description)
	}
}

// The node runs with --dev, so the client's name and password are arbitrary.
//
// Row 39.
func TestGoSenderOutlivesItsQueue(t *testing.T) {
	ctx, q := t.Context(), queueName(t)
	c, err := oncemq.Dial(ctx, "amqp://anybody:anything@"+address, nil)
	check(t, err)
	defer func() { _ = c.Close(ctx) }()
	s, err := c.OpenSession(ctx, nil)
	check(t, err)
	out, err := s.NewSender(ctx, q, nil)
	check(t, err)
	check(t, out.Send(ctx, &oncemq.Message{Value: "deleted"}))

	deleteQueue(t, q)
	for _, body := range []string{"1", "2"} {
		check(t, out.Send(ctx, &oncemq.Message{Value: body}))
	}
	wantQueue(t, q, "1", "2")

	policy(t, q, adminapi.Settings{"auto-create": false})
	deleteQueue(t, q)
	err = out.Send(ctx, &oncemq.Message{Value: "refused"})
	if no, ok := errors.AsType[*oncemq.Error](err); !ok || no.Condition != "amqp:not-found" {
		t.Fatalf("got %v, want amqp:not-found", err)
	}
	policy(t, q, adminapi.Settings{"auto-create": true})
	check(t, out.Send(ctx, &oncemq.Message{Value: "3"}))
	wantQueue(t, q, "3")
}

// Row 16.
func TestOpenOnAnotherChannelIsRefused(t *testing.T) {
	p := dial(t)
	p.header()
	p.send(1, amqp.NewOpen("c"))
	expect[*amqp.Open](p)
	p.wantClose(amqp.ErrCondFramingError)
}

package console

import (
	"context"
	"errors"
	"net/http"
	"strconv"

	"github.com/oncemq/oncemq"
)

// twinClient gives browser/twins.js what only a client can set up.
type twinClient struct {
	url    string
	client *oncemq.Client
}

// ServeHTTP replaces the client "twin" with a new one, which does what the path's scene says.
func (c *twinClient) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if err := c.play(r.Context(), r.PathValue("scene"), r.FormValue("name")); err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
	}
}

func (c *twinClient) close(ctx context.Context) {
	if c.client != nil {
		_ = c.client.Close(ctx) // a test may have closed its connection
		c.client = nil
	}
}

func (c *twinClient) play(ctx context.Context, scene, name string) (err error) {
	c.close(ctx)
	if scene == "leave" {
		return nil
	}
	c.client, err = oncemq.Dial(ctx, c.url, &oncemq.Config{
		ClientID: "twin", Credentials: oncemq.Credentials{User: "shop", Password: password}, Logger: quiet,
	})
	if err != nil {
		return err
	}
	s, err := c.client.OpenSession(ctx, nil)
	if err != nil {
		return err
	}
	if scene == "listen" {
		_, err = s.NewReceiver(ctx, name, nil)
		return err
	}
	if scene == "idle" {
		_, err = s.NewReceiver(ctx, "", &oncemq.ReceiverOptions{Temporary: true})
		return err
	}
	to, err := s.Sender(ctx, "twin.q")
	if err != nil {
		return err
	}
	if scene == "fail" {
		return failOrders(ctx, s, to)
	}
	if scene == "keep-rejecting" {
		return keepRejecting(ctx, s, to)
	}
	if scene == "prepare" {
		tx, err := s.Begin(ctx)
		if err != nil {
			return err
		}
		return errors.Join(tx.Send(ctx, to, oncemq.NewText("prepared")), tx.Prepare(ctx, oncemq.XID(name)))
	}
	for _, body := range []string{"a", "b", "c", "d"} {
		err = errors.Join(err, to.Send(ctx, oncemq.NewText(body))) // without an ID
	}
	if scene == "reject" && err == nil {
		return rejectAll(ctx, s, "order 17 not found", "timed out", "order 4711 not found", "order not found")
	}
	return err
}

// failOrders sends an order for each of three customers, and fails at each once.
func failOrders(ctx context.Context, s *oncemq.Session, to *oncemq.Sender) error {
	r, err := s.NewReceiver(ctx, "twin.q", nil)
	if err != nil {
		return err
	}
	for _, body := range []string{"a", "b", "c"} {
		if err := to.Send(ctx, &oncemq.Message{GroupID: "customer-" + body, Value: body}); err != nil {
			return err
		}
		d, err := r.Receive(ctx)
		if err == nil {
			err = d.Fail(ctx, errors.New("the bank is down"))
		}
		if err != nil {
			return err
		}
	}
	return r.Close(ctx)
}

func rejectAll(ctx context.Context, s *oncemq.Session, reasons ...string) error {
	r, err := s.NewReceiver(ctx, "twin.q", nil)
	if err != nil {
		return err
	}
	for _, reason := range reasons {
		d, err := r.Receive(ctx)
		if err == nil {
			err = d.Reject(ctx, reason)
		}
		if err != nil {
			return err
		}
	}
	return r.Close(ctx)
}

// keepRejecting makes 2,000 dead letters, of which every tenth has the cause "bank down". It returns once they are
// there, and goes on rejecting what comes back until its session ends.
func keepRejecting(ctx context.Context, s *oncemq.Session, to *oncemq.Sender) error {
	const messages = 2000
	for i := range messages {
		if _, err := to.SendAsync(ctx, oncemq.NewText(strconv.Itoa(i))); err != nil {
			return err
		}
	}
	r, err := s.NewReceiver(ctx, "twin.q", nil)
	reject := func(ctx context.Context, i int) error {
		d, err := r.Receive(ctx)
		if err != nil {
			return err
		}
		if i%10 == 0 || i >= messages {
			return d.Reject(ctx, "bank down")
		}
		return d.Reject(ctx, "card declined")
	}
	for i := 0; i < messages && err == nil; i++ {
		err = reject(ctx, i)
	}
	go func() {
		for ended := err; ended == nil; {
			ended = reject(context.WithoutCancel(ctx), messages)
		}
	}()
	return err
}

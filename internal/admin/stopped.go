package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
)

// Stopped reads the state of a node that is not running. It checks no permissions, because its caller can read the
// node's files. It is not safe for concurrent use.
type Stopped struct {
	Machine *state.Machine
	// Keys has the keys that Machine has written, for the Raft group Group.
	Keys  state.Source
	Group uint16
}

// Client returns a client that can list what the state has, without a socket.
func (s Stopped) Client() adminapi.Client {
	return onBehalfOf(&http.Request{Host: "localhost"}, Handler(Config{Node: stoppedNode{s}, Dev: true}))
}

// Each calls fn for all selected messages, in order, and returns the first error. It ignores the limit of the query.
func (s Stopped) Each(ctx context.Context, of state.BrowseQuery, fn func(*adminapi.Message) error) error {
	of.Stopped, of.Limit = true, command.MaxBrowsed
	for more := true; more; {
		found, ok := s.Machine.List(nil, of)
		if !ok {
			return fmt.Errorf("there is no queue or topic %q", of.Name)
		}
		if err := cmp.Or(s.Machine.Trim(), ctx.Err()); err != nil {
			return err
		}
		for _, m := range messagesOf(&s.Machine.View, of.Name, found.Messages) {
			incarnation := cmp.Or(m.storedIn, found.Incarnation)
			var err error
			m.Encoded, err = stoppedNode{s}.Message(nil, incarnation, cmp.Or(m.storedAs, m.Position))
			if err != nil {
				return fmt.Errorf("message %d: %w", m.Position, err)
			}
			if err := fn(&m.Message); err != nil {
				return err
			}
		}
		of.After, more = found.Next, found.More
	}
	return nil
}

// stoppedNode implements Node.
type stoppedNode struct{ Stopped }

var errStopped = errors.New("the node is stopped")

func (stoppedNode) Status() adminapi.Status           { return adminapi.Status{} }
func (stoppedNode) Live() error                       { return errStopped }
func (stoppedNode) Ready() map[string]error           { return map[string]error{"replica": errStopped} }
func (stoppedNode) ClusterTime(t time.Time) time.Time { return t }

func (stoppedNode) Request(context.Context, command.Command) (command.Effect, error) {
	return command.Effect{}, errStopped
}

func (n stoppedNode) Read(_ context.Context, fn func(*state.View)) error {
	fn(&n.Machine.View)
	return n.Machine.Trim()
}

func (n stoppedNode) ReadStale(ctx context.Context, fn func(*state.View)) error {
	return n.Read(ctx, fn)
}

func (n stoppedNode) Message(dst []byte, incarnation command.Incarnation, position uint64) ([]byte, error) {
	body, ok, err := state.ReadMessage(dst, n.Group, incarnation, position, n.Keys.Get)
	if err == nil && !ok {
		err = command.ErrNoMessage
	}
	return body, err
}

func (n stoppedNode) Heads() *state.HeadReader {
	return &state.HeadReader{Group: n.Group, Get: n.Keys.Get}
}

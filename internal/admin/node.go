package admin

import (
	"context"
	"time"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
)

// Node is the node that the API serves. All methods are safe for concurrent use.
type Node interface {
	// Status is cheap: it needs neither a read barrier nor the disk.
	Status() adminapi.Status
	// Live returns an error if only a restart can help. It does not depend on other nodes.
	Live() error
	// Ready returns the result of each readiness check by name, in a new map. An error means that the node
	// should get no new clients.
	Ready() map[string]error
	// Request proposes a command on behalf of the node itself, with a zero Conn, and waits for its effect. A
	// refusal is returned in the effect; an error means that there was no result.
	Request(ctx context.Context, cmd command.Command) (command.Effect, error)
	Replica
	// ClusterTime converts a time of this node's clock to the cluster's.
	ClusterTime(t time.Time) time.Time
	// Message appends the stored bytes of a message to dst. It returns command.ErrNoMessage if the message is
	// gone.
	Message(dst []byte, incarnation command.Incarnation, position uint64) ([]byte, error)
	// Heads returns a new reader of the stored messages' heads.
	Heads() *state.HeadReader
}

// now returns the present by the cluster's clock, which is right even if this node's is not.
func (a *api) now() time.Time { return a.Node.ClusterTime(time.Now()) }

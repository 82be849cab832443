package node

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/oncemq/oncemq/internal/transport/throttle"
)

// errSwapped stops a node whose data directory is no longer the one that it has examined.
var errSwapped = errors.New("oncemq: the data directory has changed under the running node, " +
	"as it does when a volume is mounted late; start the node again")

// swapped reports whether the path of the data directory leads to another directory than it did in Open.
func (n *Node) swapped() bool {
	opened, err := n.directory.Stat()
	now, err2 := os.Stat(n.opts.Config.Data)
	return err == nil && err2 == nil && !os.SameFile(opened, now)
}

// watchVolume ends the process if the data directory is swapped before ctx ends. An orderly stop would flush this
// node's state into the other data.
func (n *Node) watchVolume(ctx context.Context) {
	for polls := throttle.NewPoller(n.replica.Changed); !n.swapped(); {
		mayFetch := n.replica.Ready() != nil // it then writes files without applying entries
		if !polls.Wait(ctx, mayFetch, nil) {
			return
		}
	}
	if n.opts.Fatal != nil {
		n.opts.Fatal(fmt.Errorf("%w: %s", errSwapped, n.opts.Config.Data))
	}
}

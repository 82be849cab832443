package replica

import (
	"errors"

	"github.com/oncemq/oncemq/internal/cluster/stored"
	"github.com/oncemq/oncemq/internal/storage"
)

// The errors of this package. Match them with errors.Is.
var (
	// ErrEmptyDirectory means that the data directory is empty although the cluster exists. A node that has
	// lost its disk must not vote under its old identity (see [8.2] in internal/rules.md).
	ErrEmptyDirectory = errors.New("oncemq: the data directory is empty but the cluster exists")

	// ErrNoEpoch means that nothing was proposed, because the node has no epoch: the cluster does not currently
	// allow it to serve clients.
	ErrNoEpoch = errors.New("oncemq: the node is not part of the cluster now; try another node")

	// ErrEpochEnded means that the node's epoch ended before the answer arrived. The command may or may not
	// have been applied.
	ErrEpochEnded = errors.New(
		"oncemq: the node lost its place in the cluster before the reply arrived; the outcome is not known")

	// ErrNoQuorum means that no leader is known, or that no majority answered a read barrier within 5 s.
	ErrNoQuorum = errors.New("oncemq: no majority of the nodes could be reached")

	// ErrClosed means that the Replica was closed or stopped.
	ErrClosed = errors.New("oncemq: the node is stopped")

	// ErrInstalled means that the Replica has stopped so that the next Open can use new data: a fetched
	// checkpoint, a repaired directory, or a raised commit index. The caller should open it again.
	ErrInstalled = errors.New("oncemq: a newer state was fetched from another node, or the directory was repaired")

	// ErrDiffers means that this node's state has diverged from that of the other nodes [7.2].
	ErrDiffers = storage.ErrDiffers

	// ErrApplyPanicked means that the state machine panicked on an entry. Every node applies that entry, so the
	// same bug probably stops all of them.
	ErrApplyPanicked = stored.ErrApplyPanicked

	// ErrSafetyOff means that a backup was refused, because the node runs with --safety off and its data may
	// never have been committed.
	ErrSafetyOff = errors.New(
		"oncemq: safety is off, so this node's data may never have been committed and can't be backed up")

	// ErrCorruptDir means that a running Replica has stopped because its data directory is corrupt. The caller
	// should open it again, and it will then recover from the other nodes.
	ErrCorruptDir = errors.New("oncemq: the node cannot use its data, and is recovering from the others")

	// ErrRemoved means that this node was removed from the cluster. Its ID is never used again [8.2].
	ErrRemoved = errors.New("oncemq: this node was removed from the cluster; empty its directory and join again with a token")

	// ErrNotLeading means that leadership could not be transferred as requested.
	ErrNotLeading = errors.New("oncemq: leadership was not handed over")

	// ErrDiverged means that this node, with safety off, has acknowledged commands that the cluster never
	// received. It must be restarted.
	ErrDiverged = errors.New(
		"oncemq: with safety off, this node acknowledged operations that the cluster never received")
)

package replica

import (
	"errors"

	"github.com/oncemq/oncemq/internal/cluster/stored"
)

// The errors of this package; match them with errors.Is.
var (
	// ErrEmptyDirectory: the data directory is empty but the cluster exists [8.2]. A node
	// that lost its disk must not vote under its old identity.
	ErrEmptyDirectory = errors.New("oncemq: the data directory is empty but the cluster exists")

	// ErrNoEpoch: the node has no epoch now; nothing was proposed.
	ErrNoEpoch = errors.New("oncemq: the node is not part of the cluster now; try another node")

	// ErrEpochEnded: the node's epoch ended before the answer came; whether the command
	// was applied is not known.
	ErrEpochEnded = errors.New(
		"oncemq: the node lost its place in the cluster before the reply arrived; the outcome is not known")

	// ErrNoQuorum: no read barrier within 5 s: a majority is not reachable.
	ErrNoQuorum = errors.New("oncemq: no majority of the nodes could be reached")

	// ErrClosed: the Replica was closed or stopped.
	ErrClosed = errors.New("oncemq: the node is stopped")

	// ErrInstalled: another generation of log and state is there, or a checkpoint of another node that the next Open installs. It ends a
	// Replica whose node was too far behind to catch up by the log, or has recovered from damage; open it again.
	ErrInstalled = errors.New("oncemq: a newer state was fetched from another node, or the directory was repaired")

	// ErrDiffers: this node's state is not what the other nodes' is [7.2].
	ErrDiffers = errors.New("oncemq: this node's state differs")

	// ErrApplyPanicked: an entry that every node has to apply triggers a bug in the program.
	ErrApplyPanicked = stored.ErrApplyPanicked

	// ErrSafetyOff: with safety off there is nothing that a backup could hold to.
	ErrSafetyOff = errors.New(
		"oncemq: safety is off, so this node's data may never have been committed and can't be backed up")

	// ErrDamaged: the data directory turned out to be damaged. It ends a running Replica that can recover from the other nodes;
	// open it again.
	ErrDamaged = errors.New("oncemq: the data directory is damaged, and the node is recovering from the others")

	// ErrRemoved: this node was removed from the cluster; its id is never used again [8.2].
	ErrRemoved = errors.New("oncemq: this node was removed from the cluster; empty its directory and join again with a token")

	// ErrNotLeading: leadership couldn't be handed over as asked.
	ErrNotLeading = errors.New("oncemq: leadership was not handed over")

	// ErrDiverged: with safety off, this node had answered what the cluster never got. It
	// has to start anew.
	ErrDiverged = errors.New(
		"oncemq: with safety off, this node acknowledged operations that the cluster never received")
)

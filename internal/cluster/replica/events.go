package replica

import (
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/cluster/peer"
)

// event is one input to the Raft step. The comments name the kinds of event that use each field.
type event struct {
	kind     eventKind
	refused  bool // evPeerGone: the dial was refused; evLease: no lease is needed; evExpected: it was postponed
	from     uint64
	term     uint64 // evRecords: the term that they were sent for; evExpected: the expected record number
	stream   uint64 // evRecords: the ID of the sender's stream (see propose.go)
	data     []byte // evRecords: the encoded records
	message  *pb.Message
	messages []*pb.Message // evStored
	acked    ack           // evStored: the last acknowledgement that went to a leader
	note     peer.Note
	progress progress
	done     func(bool)       // evBarrier
	disk     command.Capacity // evDiskSpace
	call     func()           // evCall
	changes  []confChange     // evStored: applied configuration changes, which are handled before messages
}

type eventKind uint8

const (
	evMessage  eventKind = 1 + iota // a Raft message from a peer
	evStored                        // responses from the append or apply step
	evRecords                       // records that a peer has forwarded to the leader
	evNote                          // a note from a peer
	evPeerUp                        // both streams to a peer, the urgent and the bulk one, are open
	evPeerLost                      // a stream to a peer has broken
	evPeerGone                      // redialling the peer has failed
	evProgress                      // this replica has applied entries
	evExpected                      // the state has found a gap in this node's record numbers
	evBarrier                       // a caller needs a read barrier
	evLease                         // the node has started or stopped needing a lease
	evUnreachable
	evTransfer  // transfer leadership to the node in from, or to any voter if that is 0
	evRemoved   // a peer reports that this node was removed
	evLeave     // ask the leader to end this node's epoch, with the request in note
	evDigest    // a new digest of this replica, in note
	evDiskSpace // the free-space level of this node's disk has changed
	evCall      // run call inside the step, to answer a recovering node
)

// progress is the apply step's report to the Raft step after each group of entries.
type progress struct {
	index  uint64
	due    state.Due
	header command.EntryHeader // the last applied entry's timestamps, from which a new leader continues
	level  uint32              // the state's feature level
	// digestIndexes are the latest log indexes for which the state has recorded this node's digest.
	digestIndexes [4]uint64
	bootstrapped  bool // the cluster's first command is applied; a restore resets this until the next ClusterInit
	epochs        []nodeEpoch
	capacities    []command.NodeRoom // the nodes' capacities, as the state has recorded them
	epochEnded    bool               // the cluster has ended this node's epoch
	originalID    [16]byte           // the cluster's ID before any restore
	members       *membership        // nil until the cluster is bootstrapped
	// schedules has some of those that are due at the time of header.
	schedules []state.ScheduleInfo
}

type nodeEpoch struct {
	node  command.NodeID
	epoch command.Epoch
}

// output is the work that a Raft step leaves for its caller. The next step reuses its slices.
type output struct {
	appends      []*pb.Message // MsgStorageAppend, in order
	wakeAppender bool          // something waits for appends; a new commit index alone can wait for the next write
	applies      []applyJob
	sends        []*pb.Message // Raft messages for peers
	records      []outRecords
	notes        []outNote
	syncedByAll  uint64         // the new index that every node has on disk, or 0 if it has not risen
	fatal        error          // why the node cannot continue
	fetch        *Offer         // a checkpoint that this node must fetch
	members      *membership    // the new member list, if it has changed
	learned      *learnedCommit // a commit index to persist before the replica reopens
}

type outRecords struct {
	to      uint64
	records peer.Records
	epoch   command.Epoch
	first   uint64 // the first record's number, so that the records can be marked unsent if sending fails
}

type outNote struct {
	to   uint64
	note peer.Note
}

func (o *output) reset() {
	clear(o.appends)
	clear(o.applies)
	clear(o.sends)
	clear(o.records)
	*o = output{
		appends: o.appends[:0], applies: o.applies[:0], sends: o.sends[:0], records: o.records[:0],
		notes: o.notes[:0],
	}
}

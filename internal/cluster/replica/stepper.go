package replica

import (
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/cluster/diskspace"
	"github.com/oncemq/oncemq/internal/cluster/peer"
)

// StepOptions configures a Stepper. Node, Voters, Cluster, Log, State, Mailbox, Send and Rand
// are required.
type StepOptions struct {
	// Node is this node's Raft ID.
	Node command.NodeID
	// Name and Addresses are what the node announces about itself. They are optional.
	Name      string
	Addresses command.Addresses
	// Voters are the IDs of the cluster's initial voters, in ascending order. Their number must be odd. Nodes
	// that join later are not listed.
	Voters []command.NodeID
	// Cluster is the cluster's ID, which must be the same on all nodes. A Stepper does not bootstrap.
	Cluster [16]byte
	// Timeline is the number of restores and forced recoveries, as in the node's identity file. If it is higher
	// than the state's, the first leader starts a new timeline whose voters are Voters (see [8.7] in
	// internal/rules.md).
	Timeline uint16
	// Log and State are the node's storage. The caller opens and closes them, and reopens them for the next
	// Stepper after a crash.
	Log   Log
	State State
	// Mailbox receives the effects, the results of applied entries, during calls of Apply.
	Mailbox Mailbox
	// Send takes ownership of a frame, and sends it to a node on the urgent or the bulk stream. Each stream
	// must preserve order, and the caller passes the frames that arrive to the peer's Receive. Send returns
	// false if the streams are down or the queue is full. It is called during Raft and Append, and must not
	// call the Stepper.
	Send func(to uint64, urgent bool, frame []byte) bool
	// Rand is the source of nonces and campaign delays. Nothing else may use it.
	Rand *rand.Rand
	// Stream is the initial ID of the streams on which the node forwards commands to the leader. It must rise
	// across restarts of the node, because a leader ignores streams older than the newest that it has seen.
	Stream uint64
	// Began is the time that corresponds to now == 0 in calls of Raft. LeaseUntil is computed from it.
	Began time.Time
	// Checkpoint creates a checkpoint, a copy of State for a lagging node, and Drop discards it. Both are
	// called during Maintain. If they are nil there are no checkpoints, and a node that needs one waits.
	Checkpoint func() (Offer, error)
	Drop       func(Offer)
	// Sent returns how many bytes of checkpoints other nodes have fetched. If it is nil, an outsized checkpoint is kept.
	Sent func() int64
	// Meter measures the disk. Connect it to Full and DiskSpaceChanged, and the log to it and to MayOutgrow. If it is
	// nil, the disk counts as full exactly while an append waits.
	Meter *diskspace.Meter
	// Logger receives the node's log messages. If it is nil they are discarded.
	Logger *slog.Logger
	// Limits are as for a Replica. Durations are measured by the now argument of Raft.
	Limits Limits
	// SafetyOff and AvoidLeading are as for a Replica.
	SafetyOff, AvoidLeading bool
}

// Stepper is a replica that its caller drives on one goroutine, for the simulator. The caller runs each of the
// four steps through a method: Raft, Append, Apply and Maintain.
//
// A Stepper runs the same code as a [Replica], but has no goroutines, connections, files or clocks, so the same
// calls give the same results. The one exception is Raft's election timeout, which comes from
// crypto/rand.Reader; the caller has to replace that reader.
//
// To simulate a crash, discard the Stepper. There is nothing to close. A Stepper is not safe for concurrent
// use.
type Stepper struct {
	steps
	handler peerHandler
	now     time.Duration
}

// Pending reports which steps have work queued.
type Pending struct{ Raft, Append, Apply bool }

// NewStepper checks that the log and the stored state fit together, and loads the state machine. It fails if a
// required option is missing, or with the errors of datadir.CheckBounds and state.Load.
func NewStepper(o StepOptions) (*Stepper, error) {
	if err := o.validate(); err != nil {
		return nil, err
	}
	opts := Options{Node: o.Node, Mailbox: o.Mailbox, SafetyOff: o.SafetyOff, Logger: o.Logger, Limits: o.Limits.withDefaults()}
	opts.Name = o.Name
	opts.AvoidLeading = o.AvoidLeading
	opts.Addresses = o.Addresses
	if opts.Logger == nil {
		opts.Logger = slog.New(slog.DiscardHandler)
	}
	identity := peer.Identity{Cluster: o.Cluster, Timeline: o.Timeline, Node: uint64(o.Node)}
	for _, v := range o.Voters {
		identity.Voters = append(identity.Voters, uint64(v))
	}
	s := &Stepper{steps: newSteps(opts, o.Began, randomFrom(o.Rand))}
	s.log = o.Log
	s.state = o.State
	s.network = frameSender(o.Send)
	s.handler = peerHandler{s.events, s.events.put, func(e event, _ int) { s.events.put(e) }}
	s.offers.make, s.offers.drop = o.Checkpoint, o.Drop
	s.offers.sent = o.Sent
	if o.Meter != nil {
		s.meter = o.Meter
		s.smallState = o.Meter.SmallState()
		s.diskSpaceChanged(o.Meter.Status().Level)
	}
	if err := s.load(); err != nil {
		return nil, err
	}
	s.publishStarting()
	return s, s.build(identity, o.Rand, o.Stream)
}

func (o *StepOptions) validate() error {
	switch {
	case o.Log == nil || o.State == nil || o.Mailbox == nil || o.Send == nil || o.Rand == nil || o.Cluster == [16]byte{}:
		return errors.New("oncemq: a stepper needs Cluster, Log, State, Mailbox, Send and Rand")
	case o.Node == 0 || len(o.Voters)%2 == 0 || !slices.IsSorted(o.Voters):
		return fmt.Errorf("oncemq: a stepper of node %d with the initial voters %v; want an odd number, ascending",
			o.Node, o.Voters)
	}
	return nil
}

// randomFrom returns a function that fills a slice with reproducible bytes from rng.
func randomFrom(rng *rand.Rand) func([]byte) {
	return func(b []byte) {
		var word [8]byte
		for len(b) > 0 {
			binary.LittleEndian.PutUint64(word[:], rng.Uint64())
			b = b[copy(b, word[:]):]
		}
	}
}

// frameSender is a Network that encodes each message as a frame and passes it to a function.
type frameSender func(to uint64, urgent bool, frame []byte) bool

// SendRaft implements Network.
func (f frameSender) SendRaft(to uint64, urgent bool, p peer.Payload) bool {
	return f(to, urgent, peer.AppendRaft(make([]byte, 0, p.Size()), p))
}

// SendRecords implements Network.
func (f frameSender) SendRecords(to uint64, r peer.Records) bool {
	return f(to, false, peer.AppendRecords(make([]byte, 0, len(r.Data)+32), r))
}

// SendNote implements Network.
func (f frameSender) SendNote(to uint64, n peer.Note) bool {
	return f(to, true, peer.AppendNote(make([]byte, 0, 64), n))
}

// SetMembers implements Network. It does nothing, because the caller routes the frames.
func (f frameSender) SetMembers(peer.Members) {}

// Raft runs the Raft step on all queued events. now is the monotonic time since Began, and wall is the
// wall-clock time in milliseconds since 1970. The step queues work for Append and Apply, and passes messages to
// Send. Call it again at wake, and whenever Pending reports work for it.
func (s *Stepper) Raft(now time.Duration, wall int64) (wake time.Duration) {
	s.events.clearSignal()
	s.now = max(s.now, now)
	return s.raft(func() time.Duration { return s.now }, wall)
}

// Append writes and syncs the queued entries, and then releases the responses that waited for them, to the Raft
// step and to other nodes. After an error the caller must crash the node.
func (s *Stepper) Append() error {
	s.appends.clearSignal()
	before := s.capacity.full.Load()
	_, err := s.append()
	switch full := s.capacity.full.Load(); {
	case s.meter != nil && full:
		s.meter.Available()
	case s.meter != nil:
	case full && !before:
		s.reportDiskSpace(command.CapacityFull)
	case before && !full:
		s.reportDiskSpace(command.CapacityOK)
	}
	return err
}

// Full reports whether an append is waiting for disk space. If so, call Append again after a while, even if
// Pending reports no work.
func (s *Stepper) Full() bool { return s.capacity.full.Load() }

// DiskSpaceChanged tells the node the new level of StepOptions.Meter.
func (s *Stepper) DiskSpaceChanged(level command.Capacity) { s.diskSpaceChanged(level) }

// Apply applies the queued entries and delivers their effects. After an error the caller must crash the node.
func (s *Stepper) Apply() error {
	s.applies.clearSignal()
	return s.apply()
}

// Maintain runs the maintenance step. It queues a truncation of the log for the next Append, flushes the state
// if that holds the truncation back, and creates a checkpoint if another node needs one. Call it about every
// Limits.MaintainEvery. After an error the caller must crash the node.
func (s *Stepper) Maintain() error {
	if s.meter != nil {
		s.meter.Available()
	}
	return s.maintain(s.now)
}

// Wanted returns the checkpoint that this node needs from another one. The caller must fetch it, replace the
// log and state with it, and create a new Stepper. ok is false while the node can follow the log.
func (s *Stepper) Wanted() (o Offer, ok bool) {
	wanted := s.wanted.Load()
	if wanted == nil || wanted.Index <= s.state.AppliedIndex() {
		return Offer{}, false
	}
	return *wanted, true
}

// Confirm answers a node that recovers from corruption and asks for a confirmed checkpoint (see confirm.go).
// That node picks requestID at random after each start, and repeats the request until the answer holds an
// offer. Call Confirm between steps.
func (s *Stepper) Confirm(from uint64, requestID [16]byte) Confirmation {
	c := s.confirmation(from, requestID)
	s.events.kick()
	return c
}

// Prepare lets the log prepare a little disk space for later appends, and reports whether there is more to
// prepare. Calling it is optional, and allowed only while no append is queued. After an error the caller must
// crash the node.
func (s *Stepper) Prepare() (more bool, err error) {
	if more, err = s.log.Prepare(); more || err != nil {
		return more, err
	}
	return s.log.PrepareNext()
}

// Pending reports which steps have work queued. Raft must also be called when its wake time has come.
func (s *Stepper) Pending() Pending {
	return Pending{Raft: s.events.signalled(), Append: s.appends.signalled(), Apply: s.applies.signalled()}
}

// Receive handles a frame that another node passed to Send, and keeps no reference to it. It returns
// peer.ErrFrame if the frame is corrupt. A real node then closes the stream, so the caller should call PeerLost
// on both ends.
func (s *Stepper) Receive(from uint64, frame []byte) error {
	return peer.Deliver(s.handler, from, frame)
}

// PeerUp tells the node that both streams to a peer are open and empty.
func (s *Stepper) PeerUp(peer uint64) { s.handler.PeerUp(peer) }

// PeerLost tells the node that a stream to a peer has broken, and that the frames in flight are lost.
func (s *Stepper) PeerLost(peer uint64) { s.handler.PeerLost(peer) }

// PeerGone tells the node that redialling a lost peer has failed. refused means that the peer's host refused
// the connection, so its process is gone.
func (s *Stepper) PeerGone(peer uint64, refused bool) { s.handler.PeerGone(peer, refused) }

// Campaign makes the node ask for votes, even if there is a leader. Nodes that still hear from that leader
// refuse, so use Transfer to move leadership reliably.
func (s *Stepper) Campaign() {
	_ = s.consensus.node.Campaign() // an error only means that the node leads already, or cannot lead
	s.events.kick()
}

// Transfer asks the leader, if one is known, to transfer leadership to the node to, or to any suitable voter if
// to is 0.
func (s *Stepper) Transfer(to command.NodeID) {
	if lead := s.Status().Leader; lead != 0 && lead != to {
		s.askTransfer(lead, to)
	}
}

// Removed tells the node that a peer has refused its connection because this node was removed from the cluster.
func (s *Stepper) Removed(peer uint64) { s.handler.Removed(peer) }

// Leave performs the first half of an orderly stop. The node accepts no more proposals, and asks the leader to
// end its epoch, the period in which it may serve clients. That leads to Mailbox.EpochEnded.
func (s *Stepper) Leave() {
	s.proposals.shutDown()
	s.leave()
}

// Request proposes an administrative command like [Replica.Request], but does not wait. done is called once,
// during Apply, with the effect or with ErrEpochEnded. If Request returns ErrNoEpoch, nothing was proposed and
// done is not called.
func (s *Stepper) Request(cmd command.Command, done func(command.Effect, error)) error {
	return s.request([]command.Command{cmd}, done)
}

// Machine returns the state machine, which the caller may read between steps.
func (s *Stepper) Machine() *state.Machine { return s.machine }

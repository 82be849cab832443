package replica

import (
	"log/slog"
	"slices"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/schedule"
	"github.com/oncemq/oncemq/internal/storage/kv"
)

// The apply step applies committed entries to the state machine. Each entry yields changes to the stored state,
// and effects. An effect is a result for one connection or node, such as an acknowledgement or a delivery.
// Every node computes all effects, but passes on only those for its own current epoch, which is the period in
// which it may serve clients (see epoch.go).
//
// The step reports its progress to the Raft step (consensus.go). It also answers read barriers (barrier.go),
// and tells the proposal queue which of this node's records, its numbered batches of commands, are applied
// (proposals.go).

const (
	// groupBytes is roughly how many bytes of entries are applied with one write batch.
	groupBytes = 1 << 20
	// digestEvery is how often, in entries, the nodes compare their digests, which are running hashes of all
	// changes to the state (see [7.2] in internal/rules.md).
	digestEvery = 4096
	// digestPeriodMillis divides the cluster's uptime into periods. The nodes also compare their digests after the
	// first entry of each, so a quiet cluster is checked, and an idle one stays idle.
	digestPeriodMillis = 30_000
)

// machine is the part of *state.Machine that the apply step uses. Tests replace it with a simple counter.
type machine interface {
	Apply(index uint64, entry []byte, out state.Changes, effects []command.Effect) ([]command.Effect, error)
	Trim() error
	NeedsTrim() bool
	Next() state.Due
	DueSchedules(limit int) []state.ScheduleInfo
	Digest() uint64
	Cluster() (id [16]byte, timeline uint16, ok bool)
	OriginalID() [16]byte
	Clocks() command.EntryHeader
	Level() (level uint32, version string)
	Reported(node command.NodeID) (indexes [4]uint64)
	Skip(index uint64, entry []byte, out state.Changes) error
	Epoch(node command.NodeID) (epoch command.Epoch, next uint64)
	NodeCapacity(node command.NodeID) (r command.NodeRoom, ok bool)
	Nodes() []command.NodeID
	Configure(index uint64, c state.Configuration, out state.Changes, effects []command.Effect) ([]command.Effect, error)
	Configuration() (c state.Configuration, ok bool)
	Slice(b *state.Browser) (s command.BrowseSlice, steps int)
	Members() []state.MemberInfo
	MembersRevision() uint64
	LastNode() command.NodeID
}

// applyJob is one unit of work for the apply step, which runs its jobs in order. The comments name the kind of
// job that uses each field.
type applyJob struct {
	kind    jobKind
	index   uint64         // jobBarrier: the index to wait for, or 0 if the barrier failed
	message *pb.Message    // jobCommitted
	entries []*pb.Entry    // jobEarly
	waiters []waiter       // jobBarrier, jobStaleRead
	reason  string         // jobEndEpoch
	browse  *browseRequest // jobBrowse
}

type jobKind uint8

const (
	jobCommitted jobKind = 1 + iota // apply committed entries
	// apply entries before they are committed; only in the demo's unsafe mode (safety.go)
	jobEarly
	jobBarrier   // a read barrier was answered or timed out
	jobEndEpoch  // end this node's epoch locally, which closes its clients
	jobBrowse    // read messages for a queue browser
	jobStaleRead // read the state machine without a barrier
)

// applier is the apply step. It applies committed entries to the state machine in groups, hands each group's
// changes to the store as one batch, and then delivers the effects.
type applier struct {
	node      command.NodeID
	machine   machine
	state     State
	batch     *kv.Batch
	proposals *proposalQueue
	mailbox   Mailbox
	requests  *requests
	timeline  uint16 // the data directory's timeline, which every restore raises
	logger    *slog.Logger
	// saveLevel records the state's feature level in the data directory. It is called before any change made at
	// that level can reach the disk. It may be nil.
	saveLevel func(level uint32, version string) error
	// publish updates the values that connections read directly, such as which addresses are full. It is called
	// before the connections get their effects, and may be nil.
	publish func()
	skips   Skips // entries that the operator has asked to skip [4.4]
	// logStart is the first index that the log had when the replica was opened.
	logStart uint64
	// bugsLogged has, by kind of command, the cluster's uptime in ms at which a panic in its check was last logged.
	bugsLogged map[command.Kind]int64

	level    uint32 // the feature level that saveLevel has recorded
	applied  uint64 // the state machine's applied index
	epoch    command.Epoch
	early    earlyEntries
	barriers []applyJob // answered barriers whose index is not applied yet
	browsers browsers
	// appliedRecord is the number of this node's last applied record, if the proposal queue has not been told
	// of it yet, and 0 otherwise.
	appliedRecord uint64

	gathered      []*pb.Entry // the entries that applyGroup will apply next
	gatheredBytes int
	taken         uint64 // the index of the last entry that was gathered or applied

	revision   uint64 // the state's revision of the member list when membership was built
	membership *membership
	epochs     []nodeEpoch        // each node's epoch as last reported; shared with the Raft step, so never modified
	capacities []command.NodeRoom // each node's capacity as last reported; also shared and never modified

	effects []command.Effect // reused between batches
	sorter  effectSorter
	out     applyOutput
}

// applyOutput is what an apply step reports to the Raft step. The next step reuses its slices.
type applyOutput struct {
	responses  []*pb.Message // for Raft
	progress   progress
	advanced   bool   // progress has been updated
	expected   uint64 // after a gap in this node's record numbers, the number that the state expects; otherwise 0
	postponed  bool   // an entry has left commands of that record to a later one
	digests    []digest
	changes    []confChange
	browseMore bool // browse requests are left over, so another step must run
}

type digest struct{ index, sum uint64 }

// step runs the jobs in order, and leaves its results in a.out.
func (a *applier) step(jobs []applyJob) error {
	clear(a.out.responses)
	a.out = applyOutput{responses: a.out.responses[:0], digests: a.out.digests[:0], changes: a.out.changes[:0]}
	a.gathered = a.gathered[:0]
	a.gatheredBytes = 0
	a.taken = a.applied
	for i := range jobs {
		job := &jobs[i]
		switch job.kind {
		case jobBarrier:
			a.addBarrier(job)
		case jobStaleRead:
			job.waiters[0].done(true)
		case jobBrowse:
			a.browsers.add(job.browse)
		case jobEndEpoch:
			if err := a.applyGroup(); err != nil {
				return err
			}
			a.endEpoch(job.reason)
		case jobEarly:
			a.early.add(job.entries)
		case jobCommitted:
			for _, e := range job.message.GetEntries() {
				isNew, err := a.early.needsApply(a.taken, e)
				if err == nil && isNew {
					err = a.gather(e)
				}
				if err != nil {
					return err
				}
			}
			a.out.responses = append(a.out.responses, job.message.GetResponses()...)
		}
		for e := a.early.next(a.taken); e != nil; e = a.early.next(a.taken) {
			if err := a.gather(e); err != nil {
				return err
			}
		}
	}
	if err := a.applyGroup(); err != nil {
		return err
	}
	a.releaseBarriers()
	a.out.browseMore = a.browsers.serve(a.machine, a.applied)
	return a.machine.Trim() // page out the messages that browsers have paged in
}

// gather adds an entry to the next group, and applies the group once it is large enough.
func (a *applier) gather(e *pb.Entry) error {
	a.gathered, a.taken = append(a.gathered, e), e.GetIndex()
	if a.gatheredBytes += len(e.Data); a.gatheredBytes < groupBytes {
		return nil
	}
	return a.applyGroup()
}

// applyGroup applies the gathered entries and delivers their effects. It usually needs only one write batch.
func (a *applier) applyGroup() error {
	for done := 0; done < len(a.gathered); {
		n, err := a.applyBatch(a.gathered[done:])
		if err != nil {
			return err
		}
		done += n
	}
	clear(a.gathered)
	a.gathered, a.gatheredBytes = a.gathered[:0], 0
	return nil
}

// applyBatch applies a prefix of entries with one write batch, delivers the effects, and returns the length of
// that prefix. It stops early if the state machine needs to page messages out, which is safe only after their
// changes are stored. A few small entries can page a whole backlog into memory.
func (a *applier) applyBatch(entries []*pb.Entry) (n int, err error) {
	effects := a.effects[:0]
	for ; n < len(entries) && (n == 0 || !a.machine.NeedsTrim()); n++ {
		e := entries[n]
		index := e.GetIndex()
		uptime := a.machine.Clocks().Uptime
		if effects, err = a.applyEntry(e, effects); err != nil {
			a.logIfPanic(err)
			return n, err
		}
		a.applied = index
		if index%digestEvery == 0 || a.beganDigestPeriod(uptime) {
			a.out.digests = append(a.out.digests, digest{index, a.machine.Digest()})
		}
	}
	return n, a.storeAndDeliver(effects)
}

// beganDigestPeriod reports whether the last entry, before which the cluster's uptime was beforeMillis, is the first of
// its period. That depends only on the log, so all nodes choose the same entries.
func (a *applier) beganDigestPeriod(beforeMillis int64) bool {
	if a.machine.Clocks().Uptime/digestPeriodMillis == beforeMillis/digestPeriodMillis {
		return false
	}
	level, _ := a.machine.Level()
	return command.TimedDigests.In(level) && len(a.machine.Nodes()) > 1
}

// storeAndDeliver hands the batch to the store and then delivers the effects. Finally it updates the progress
// report and lets the state machine page messages out.
func (a *applier) storeAndDeliver(effects []command.Effect) error {
	if err := a.checkDigest(effects); err != nil {
		return err
	}
	if err := a.persistLevel(); err != nil {
		return err
	}
	if err := a.state.Apply(a.batch, a.applied); err != nil {
		return err
	}
	if a.publish != nil {
		a.publish()
	}
	a.deliver(effects)
	clear(effects)
	a.effects = effects[:0]
	if cap(a.effects) > 1<<14 {
		a.effects = nil
	}
	a.reportProgress()
	return a.machine.Trim()
}

// reportProgress fills in the progress report for the Raft step.
func (a *applier) reportProgress() {
	p := &a.out.progress
	ended := p.epochEnded
	*p = progress{index: a.applied, due: a.machine.Next(), epochEnded: ended}
	p.header = a.machine.Clocks()
	p.schedules = a.machine.DueSchedules(schedule.Batch)
	p.level, _ = a.machine.Level()
	p.digestIndexes = a.machine.Reported(a.node)
	_, timeline, bootstrapped := a.machine.Cluster()
	p.bootstrapped = bootstrapped && timeline >= a.timeline
	p.originalID = a.machine.OriginalID()
	a.reportNodes()
	p.epochs, p.capacities = a.epochs, a.capacities
	if r := a.machine.MembersRevision(); r != a.revision {
		a.revision, a.membership = r, newMembership(a.machine.Members(), a.machine.LastNode())
	}
	if p.bootstrapped {
		p.members = a.membership
	}
	a.out.advanced = true
}

// reportNodes updates the lists of epochs and capacities. A list that has changed is replaced with a new slice,
// because the Raft step may still be reading the old one. Changes are rare.
func (a *applier) reportNodes() {
	epochs, capacities := make([]nodeEpoch, 0, 8), make([]command.NodeRoom, 0, 8) // these stay on the stack
	for _, node := range a.machine.Nodes() {
		if epoch, _ := a.machine.Epoch(node); epoch != 0 {
			epochs = append(epochs, nodeEpoch{node, epoch})
		}
		if r, ok := a.machine.NodeCapacity(node); ok {
			capacities = append(capacities, r)
		}
	}
	if !slices.Equal(epochs, a.epochs) {
		a.epochs = append([]nodeEpoch(nil), epochs...)
	}
	if !slices.Equal(capacities, a.capacities) {
		a.capacities = append([]command.NodeRoom(nil), capacities...)
	}
}

// deliver passes on this node's effects in order, and drops those for other nodes or earlier epochs. An
// effect's Local field is the ID of its connection, or 0 if it is for the node itself. The node's effects are
// handled here, and the others go to the mailbox, in one call per connection.
func (a *applier) deliver(effects []command.Effect) {
	shared := false
	for i := range effects {
		e := &effects[i]
		if e.Kind == command.EffectCheckPanicked {
			a.logCheckPanic(e)
		}
		if e.Kind == command.EffectSubscriptionExpired {
			a.logExpiry(e.Detail.(*command.ExpiredSubscription))
		}
		if e.Kind == command.EffectSchedule {
			a.logSchedule(e.Detail.(*command.ScheduleNews))
		}
		if e.Node != a.node {
			shared = shared || e.Kind == command.EffectSent || e.Kind == command.EffectDecided
			continue
		}
		if e.Local != 0 {
			if a.epoch != 0 && e.Epoch == a.epoch {
				a.sorter.add(e)
			}
			continue
		}
		a.handleNodeEffect(e)
	}
	if shared {
		a.proposals.share()
	}
	a.flushEffects()
	if a.epoch != 0 {
		// An epoch can end without an EffectNodeDown, for example when another NodeUp replaces it, so ask the
		// state.
		if epoch, _ := a.machine.Epoch(a.node); epoch != a.epoch {
			a.out.progress.epochEnded = true
			a.endEpoch("the cluster considered this node dead; connect again")
		}
	}
}

// flushEffects gives the collected effects to the mailbox, and only then tells the proposal queue which records
// are applied. A caller that waits for its record therefore finds the effects already delivered.
func (a *applier) flushEffects() {
	last := a.sorter.deliver(a.mailbox)
	if a.appliedRecord != 0 {
		a.proposals.applied(a.epoch, a.appliedRecord)
		a.appliedRecord = 0
	}
	if last != nil { // Finish runs the connection, which should see the proposal queue without the applied records
		last.Finish()
	}
}

// handleNodeEffect carries out an effect that is addressed to the node rather than to one of its connections.
func (a *applier) handleNodeEffect(e *command.Effect) {
	switch e.Kind {
	case command.EffectApplied:
		if e.Epoch == a.epoch {
			a.appliedRecord = e.Number
		}
	case command.EffectExpected:
		if e.Epoch == a.epoch && a.epoch != 0 {
			a.out.expected = e.Number
			a.out.postponed = a.out.postponed || e.Pending
		}
	case command.EffectNodeUp:
		if nonce, ok := e.Detail.([16]byte); ok {
			a.beginEpoch(e.Epoch, nonce)
		}
	case command.EffectNodeDown:
		if a.epoch != 0 && e.Epoch == a.epoch {
			a.out.progress.epochEnded = true
			a.endEpoch("the cluster considered this node dead; connect again")
		}
	case command.EffectQueue, command.EffectUser, command.EffectPolicy, command.EffectBranch, command.EffectOutcome, command.EffectMember, command.EffectCluster:
		a.requests.answer(*e)
	case command.EffectTimeSet:
		a.logger.Warn("the cluster's time was set", "event", "clock.set", "to", time.UnixMilli(e.Wall).UTC(), "by",
			e.Reason, "times so far", command.DetailOf[command.TimeSet](*e).Times)
	default: // the other kinds go only to connections, or checkDigest has handled them
	}
}

// beginEpoch starts an epoch of this node if nonce matches the node's pending request for one. The check is
// needed because, after a restart, the node also replays the NodeUp commands of its earlier epochs.
func (a *applier) beginEpoch(epoch command.Epoch, nonce [16]byte) {
	have, want, _ := a.proposals.currentEpoch()
	if nonce != want || have == epoch {
		return
	}
	a.proposals.begin(epoch)
	a.epoch = epoch
	a.mailbox.EpochBegun(epoch)
}

// endEpoch ends this node's epoch locally. It delivers the remaining effects, fails all pending proposals and
// requests, and tells the mailbox to close the clients.
func (a *applier) endEpoch(reason string) {
	if a.epoch == 0 {
		return
	}
	a.flushEffects()
	a.epoch = 0
	a.browsers = browsers{} // their connections are closing
	a.proposals.end()
	a.requests.endAll()
	a.mailbox.EpochEnded(reason)
}

// addBarrier queues an answered barrier. It was sent after the queued ones, so its index is enough for them too.
func (a *applier) addBarrier(job *applyJob) {
	for i := 0; job.index > 0 && i < len(a.barriers); i++ {
		a.barriers[i].index = min(a.barriers[i].index, job.index)
	}
	a.barriers = append(a.barriers, *job)
}

// releaseBarriers answers the waiters of every barrier whose index is applied. A failed barrier has index 0, so
// its waiters are told at once.
func (a *applier) releaseBarriers() {
	a.barriers = slices.DeleteFunc(a.barriers, func(b applyJob) bool {
		if b.index > a.applied {
			return false
		}
		for _, w := range b.waiters {
			w.done(b.index > 0)
		}
		return true
	})
}

package replica

import (
	"errors"
	"fmt"
	"slices"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/wal"
	"github.com/oncemq/oncemq/internal/testkit/mutant"
)

// appendJob is one thing for the append goroutine: a MsgStorageAppend, or a cut.
type appendJob struct {
	message *pb.Message
	cut     uint64
	raise   *learned // see learnCommit; the node begins anew behind it
}

// appender is the append step: it writes what has gathered in as few appends, each with one
// sync, as can be.
type appender struct {
	log     Log
	entries []wal.Entry  // reused
	fault   func() error // for tests: what a write fails with
	synced  func(took time.Duration, entries, bytes int)
	// rest are the jobs that wait for room on the disk; the first unit of them were one append, which has to be made again as it
	// was: what the disk may have of it lies where it goes.
	rest []appendJob
	unit int
}

// step writes the jobs, in order, and returns the messages to be delivered now that they
// are on disk. ErrFull: the rest is kept, and the next step goes on with it.
func (a *appender) step(jobs []appendJob) (responses []*pb.Message, err error) {
	unit := 0
	if len(a.rest) > 0 {
		if jobs, err = a.behindRest(jobs); err != nil {
			return nil, err
		}
		unit, a.rest = a.unit, nil
	}
	var batch wal.Append
	batch.Entries = a.entries[:0]
	from, done := 0, 0 // the first job of the batch; the responses that may go
	flush := func(to int) error {
		if len(batch.Entries) > 0 || batch.State != (wal.HardState{}) {
			if err := a.write(batch); err != nil {
				if errors.Is(err, storage.ErrFull) {
					a.rest, a.unit = slices.Clone(jobs[from:]), to-from
				}
				return err
			}
			clear(batch.Entries)
			batch = wal.Append{Entries: batch.Entries[:0]}
		}
		from, done = to, len(responses)
		return nil
	}
	for i, job := range jobs {
		m := job.message
		if job.raise != nil {
			return a.raise(flush(i), *job.raise)
		}
		if m == nil {
			if err := a.log.Cut(job.cut); err != nil {
				return nil, err
			}
			continue
		}
		// A new leader replaces what is not even written yet; and what found no room is written as it was.
		if n := len(batch.Entries); i == unit && i > 0 || n > 0 && len(m.GetEntries()) > 0 && m.GetEntries()[0].GetIndex() != batch.Entries[n-1].Index+1 {
			if err := flush(i); err != nil {
				return responses[:done], err
			}
		}
		if m.GetSnapshot() != nil {
			// core.snapshot never lets raft come to that: a checkpoint is installed by the next start.
			return nil, fmt.Errorf("raft restored the snapshot of entry %d, which this node doesn't have; report this as a bug", m.GetSnapshot().GetMetadata().GetIndex())
		}
		for _, e := range m.GetEntries() {
			batch.Entries = append(batch.Entries, wal.Entry{
				Index: e.GetIndex(), Term: e.GetTerm(), Type: uint8(e.GetType()), Data: e.Data,
			})
		}
		if m.Term != nil && !mutant.On(mutant.VoteNotStored) {
			batch.State = wal.HardState{Term: m.GetTerm(), Vote: m.GetVote(), Commit: m.GetCommit()}
		}
		responses = append(responses, m.GetResponses()...)
	}
	err = flush(len(jobs))
	a.entries = batch.Entries
	return responses[:done], err
}

// raise writes a commit index that another node knows, behind what err tells of, and ends the replica. No response goes: what was asked is asked again.
// Raft has gone on since it was learned, so term and vote are the log's of now, and the entry is looked at again. Without room
// the replica ends all the same, and learns it anew: the jobs behind this one aren't done.
func (a *appender) raise(err error, l learned) ([]*pb.Message, error) {
	if err != nil {
		return nil, err
	}
	state := a.log.HardState()
	if term, err := a.log.Term(l.index); err == nil && term == l.term && l.index > state.Commit {
		state.Commit = l.index
		if err := a.log.Append(wal.Append{State: state, Commit: true}); err != nil && !errors.Is(err, storage.ErrFull) {
			return nil, err
		}
	}
	return nil, raised(l.index)
}

// write makes one append.
func (a *appender) write(batch wal.Append) error {
	if a.fault != nil {
		if err := a.fault(); err != nil {
			return err
		}
	}
	if a.synced == nil || len(batch.Entries) == 0 {
		return a.log.Append(batch)
	}
	began, bytes := time.Now(), 0
	for i := range batch.Entries {
		bytes += len(batch.Entries[i].Data)
	}
	err := a.log.Append(batch)
	if err == nil {
		a.synced(time.Since(began), len(batch.Entries), bytes)
	}
	return err
}

// behindRest puts new jobs behind those that wait for room, but for cuts, which are done now: they may make some.
func (a *appender) behindRest(jobs []appendJob) ([]appendJob, error) {
	for _, job := range jobs {
		if job.message != nil {
			a.rest = append(a.rest, job)
			continue
		}
		if err := a.log.Cut(job.cut); err != nil {
			return nil, err
		}
	}
	return a.rest, nil
}

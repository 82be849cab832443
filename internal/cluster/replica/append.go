package replica

import (
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/wal"
)

// appendJob is one unit of work for the append step, which is the only writer of the log. Exactly one of its
// first three fields is set. message is Raft's request to store entries and hard state. truncate asks to discard the
// log's segments below that index.
type appendJob struct {
	message  *pb.Message
	truncate uint64
	learned  *learnedCommit // a commit index to persist before the replica reopens; see learn.go
	// syncCommit, with an empty message, forces the commit index to disk. That index is at least syncCommit.
	syncCommit uint64
}

// appender is the append step. It writes the queued entries and hard state to the log in as few appends as
// possible, because each append costs one fsync.
type appender struct {
	log     Log
	entries []wal.Entry  // reused between steps
	fault   func() error // lets tests make a write fail
	onSync  func(took time.Duration, entries, bytes int)
	// blocked holds the jobs that are waiting for disk space. Its first retryJobs jobs formed the append that
	// failed. They must be retried as exactly the same append, because some of its bytes may already be on
	// disk, and a different append might not overwrite them all.
	blocked   []appendJob
	retryJobs int
	// syncedCommit is the syncCommit of the last such job that is done. The Raft step reads it.
	syncedCommit atomic.Uint64
}

// step writes the jobs in order, and returns the Raft responses that may be sent now that the data is durable.
// If it returns storage.ErrFull, it keeps the unwritten jobs and the next step retries them.
func (a *appender) step(jobs []appendJob) (responses []*pb.Message, err error) {
	retryJobs := 0
	if len(a.blocked) > 0 {
		if jobs, err = a.queueWhileFull(jobs); err != nil {
			return nil, err
		}
		retryJobs, a.blocked = a.retryJobs, nil
	}
	batch := wal.Append{Entries: a.entries[:0]}
	from, done := 0, 0 // from is the batch's first job; done counts the responses whose data is durable
	flush := func(to int) error {
		if len(batch.Entries) > 0 || batch.State != (wal.HardState{}) || batch.Commit {
			if err := a.write(batch); err != nil {
				if errors.Is(err, storage.ErrFull) {
					a.blocked, a.retryJobs = slices.Clone(jobs[from:]), to-from
				}
				return err
			}
			a.noteSynced(jobs[from:to])
			clear(batch.Entries)
			batch = wal.Append{Entries: batch.Entries[:0]}
		}
		from, done = to, len(responses)
		return nil
	}
	for i, job := range jobs {
		m := job.message
		if job.learned != nil {
			return a.raiseCommit(flush(i), *job.learned)
		}
		if m == nil {
			if err := a.log.Cut(job.truncate); err != nil {
				return nil, err
			}
			continue
		}
		n := len(batch.Entries)
		endsFailedAppend := i == retryJobs && i > 0
		overwritesBatch := n > 0 && len(m.GetEntries()) > 0 && m.GetEntries()[0].GetIndex() != batch.Entries[n-1].Index+1
		if endsFailedAppend || overwritesBatch {
			if err := flush(i); err != nil {
				return responses[:done], err
			}
		}
		if m.GetSnapshot() != nil {
			// This cannot happen: logGuard.onSnapshot never passes Raft a snapshot that Raft would restore.
			return nil, fmt.Errorf("raft restored the snapshot of entry %d, which this node doesn't have; report this as a bug", m.GetSnapshot().GetMetadata().GetIndex())
		}
		job.addTo(&batch)
		responses = append(responses, m.GetResponses()...)
	}
	err = flush(len(jobs))
	a.entries = batch.Entries
	return responses[:done], err
}

// addTo adds the entries and the hard state of a job with a message to batch.
func (j *appendJob) addTo(batch *wal.Append) {
	m := j.message
	for _, e := range m.GetEntries() {
		batch.Entries = append(batch.Entries, wal.Entry{
			Index: e.GetIndex(), Term: e.GetTerm(), Type: uint8(e.GetType()), Data: e.Data,
		})
	}
	if m.Term != nil {
		batch.State = wal.HardState{Term: m.GetTerm(), Vote: m.GetVote(), Commit: m.GetCommit()}
	}
	batch.Commit = batch.Commit || j.syncCommit != 0
}

func (a *appender) noteSynced(jobs []appendJob) {
	for i := range jobs {
		if index := jobs[i].syncCommit; index != 0 {
			a.syncedCommit.Store(index)
		}
	}
}

// raiseCommit persists a commit index that another node reported (see learn.go), and returns an error that
// makes the replica close its directory and start again, because Raft reads the commit index only when it
// starts. If the parameter err reports that an earlier write failed, it returns that instead. The responses of
// those jobs are dropped, which is safe because Raft repeats its requests.
//
// Raft has kept running since the index was learned, so raiseCommit takes the term and vote from the log as it
// is now, and checks the entry's term again. If the disk is too full for the new index, the replica still has
// to reopen, because step has discarded the jobs after this one. The reopened replica learns the index again.
func (a *appender) raiseCommit(err error, l learnedCommit) ([]*pb.Message, error) {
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
	return nil, errCommitRaised(l.index)
}

// write performs one append. If it succeeds and includes entries, write reports its duration to onSync.
func (a *appender) write(batch wal.Append) error {
	if a.fault != nil {
		if err := a.fault(); err != nil {
			return err
		}
	}
	if a.onSync == nil || len(batch.Entries) == 0 {
		return a.log.Append(batch)
	}
	began, bytes := time.Now(), 0
	for i := range batch.Entries {
		bytes += len(batch.Entries[i].Data)
	}
	err := a.log.Append(batch)
	if err == nil {
		a.onSync(time.Since(began), len(batch.Entries), bytes)
	}
	return err
}

// queueWhileFull adds new appends to those that are waiting for disk space, and returns all of them.
// Truncations run at once, because they can free space. A learned commit index is dropped, and will be learned
// again.
func (a *appender) queueWhileFull(jobs []appendJob) ([]appendJob, error) {
	for _, job := range jobs {
		if job.message != nil {
			a.block(job)
			continue
		}
		if err := a.log.Cut(job.truncate); err != nil {
			return nil, err
		}
	}
	return a.blocked, nil
}

// block adds a job to those that wait for disk space. Every heartbeat and every election causes a job without entries,
// so such a job absorbs the previous one of its kind. It writes what one append of both would write. The jobs of the
// failed append stay as they are.
func (a *appender) block(job appendJob) {
	last := len(a.blocked) - 1
	merges := last >= a.retryJobs && job.onlyAnswers() && a.blocked[last].onlyAnswers()
	if !merges {
		a.blocked = append(a.blocked, job)
		return
	}
	older, newer := a.blocked[last].message, job.message
	if newer.Term == nil {
		newer.Term = older.Term
		newer.Vote = older.Vote
		newer.Commit = older.Commit
	}
	// A response replaces the earlier ones of its type to the same node. To a peer, that looks like a lost message.
	// This node's responses to itself each cover the earlier ones.
	replaced := func(old *pb.Message) bool {
		return slices.ContainsFunc(newer.Responses, func(m *pb.Message) bool {
			return m.GetType() == old.GetType() && m.GetTo() == old.GetTo()
		})
	}
	newer.Responses = append(slices.DeleteFunc(older.Responses, replaced), newer.Responses...)
	a.blocked[last] = job
}

// onlyAnswers reports whether a job has nothing but responses and hard state.
func (j *appendJob) onlyAnswers() bool {
	return j.message != nil && len(j.message.Entries) == 0 && j.message.Snapshot == nil && j.syncCommit == 0
}

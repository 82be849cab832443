package replica

import (
	"bytes"
	"context"
	"errors"
	"io"
	"sync/atomic"
	"time"

	"github.com/oncemq/oncemq/internal/cluster/recovery"
	"github.com/oncemq/oncemq/internal/cluster/snapshot"
	"github.com/oncemq/oncemq/internal/storage/wal"
)

// Confirmation is a leader's answer to a node that recovers from corruption and asks for a checkpoint, a copy
// of the state (see confirm.go).
type Confirmation = recovery.Confirmation

// source answers the requests that other nodes send outside Raft. It implements [peer.Source].
type source struct {
	helper   recovery.Helper // set before the network starts
	provider *snapshot.Provider
	inUse    *atomic.Bool // set whenever the offered checkpoint is read, so that it does not expire
	activity func(ctx context.Context, list string) ([]byte, error)
	standby  func(query byte) ([]byte, error)
}

// OpenFetch implements peer.Source.
func (s *source) OpenFetch(id [16]byte, file uint64, offset int64) (io.ReadCloser, error) {
	return s.provider.Open(id, file, offset, s.inUse)
}

// OpenQuery implements peer.Source.
func (s *source) OpenQuery(from uint64, question []byte) (_ io.ReadCloser, err error) {
	var answer []byte
	if len(question) > 0 && question[0] == queryActivity {
		answer, err = s.activityFor(string(question[1:]))
	} else if len(question) == 1 && (question[0] == queryPosition || question[0] == queryPromote) {
		answer, err = s.standby(question[0])
	} else {
		answer, err = recovery.Answer(s.helper, from, question)
	}
	if err != nil {
		return nil, err
	}
	return io.NopCloser(bytes.NewReader(answer)), nil
}

// healthyHelper is the [recovery.Helper] of a node that takes part in the cluster.
type healthyHelper struct {
	steps *steps
	done  <-chan struct{} // closed when the replica stops
}

// Confirm implements recovery.Helper. The Raft step decides the answer.
func (h healthyHelper) Confirm(from uint64, id [16]byte) (Confirmation, error) {
	s, answer := h.steps, make(chan Confirmation, 1)
	s.events.put(event{kind: evCall, call: func() { answer <- s.confirmation(from, id) }})
	timer := time.NewTimer(barrierTimeout)
	defer timer.Stop()
	select {
	case c := <-answer:
		return c, nil
	case <-timer.C:
		return Confirmation{}, errors.New("this node isn't making progress")
	case <-h.done:
		return Confirmation{}, ErrClosed
	}
}

// Checkpoint implements recovery.Helper. It offers a checkpoint that includes entry least, or answers Later
// while one is created. If this node has not applied that entry, it reports its applied index instead. Any node
// answers, whether or not there is a leader.
func (h healthyHelper) Checkpoint(least uint64) recovery.CheckpointAnswer {
	if has := h.steps.state.AppliedIndex(); has < least || h.steps.offers.make == nil {
		return recovery.CheckpointAnswer{Has: has}
	}
	if o := h.steps.offers.atLeast(least); o != nil {
		return recovery.CheckpointAnswer{Offer: *o}
	}
	return recovery.CheckpointAnswer{Later: true}
}

// ReadRange implements recovery.Helper.
func (h healthyHelper) ReadRange(q wal.RangeQuery) (s wal.EntryRange, ok bool, err error) {
	if log, onDisk := h.steps.log.(*wal.Log); onDisk {
		return log.ReadRange(q)
	}
	return s, false, nil
}

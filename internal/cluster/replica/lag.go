package replica

import (
	"slices"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
)

// lagMeter measures the node's lag: how long it has known that its oldest unapplied entry is committed [3.5].
// It keeps samples of the commit index with their times, and the oldest unapplied sample gives the lag.
type lagMeter struct {
	known   uint64 // the highest index known to be committed, from any source
	samples []lagSample
}

type lagSample struct {
	index uint64
	at    time.Duration
}

const (
	lagSampleEvery = 100 * time.Millisecond
	// maxLagSamples bounds the memory of a node that applies nothing for days. The last sample then stands for all
	// later entries, which overstates their lag.
	maxLagSamples = 10_000
)

// committed records the commit index in a message from the leader.
func (l *lagMeter) committed(index uint64, kind pb.MessageType, _ time.Duration) {
	if kind == pb.MsgApp || kind == pb.MsgHeartbeat {
		l.known = max(l.known, index)
	}
}

// answered records the index of a read barrier. If it is the first of a new term, it replaces any higher index,
// because the entries of an earlier leader's early notice may be lost.
func (l *lagMeter) answered(index uint64, newTerm bool) {
	l.known = max(l.known, index)
	if newTerm {
		l.known = index
		l.samples = slices.DeleteFunc(l.samples, func(s lagSample) bool { return s.index > index })
	}
}

// sample drops the samples that have been applied, and adds one if the commit index has risen.
func (l *lagMeter) sample(now time.Duration, applied uint64) {
	n := 0
	for n < len(l.samples) && l.samples[n].index <= applied {
		n++
	}
	l.samples = l.samples[n:]
	if l.known <= applied {
		return
	}
	switch k := len(l.samples); {
	case k == maxLagSamples:
		l.samples[k-1].index = l.known
	case k == 0 || (l.samples[k-1].index < l.known && now-l.samples[k-1].at >= lagSampleEvery):
		l.samples = append(l.samples, lagSample{l.known, now})
	}
}

// at returns the lag at the given time.
func (l *lagMeter) at(now time.Duration) time.Duration {
	if len(l.samples) == 0 {
		return 0
	}
	return now - l.samples[0].at
}

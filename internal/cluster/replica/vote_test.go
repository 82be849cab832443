package replica

import (
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// votesAsked counts the vote requests from node 1 that are in flight.
func (w *steppedCluster) votesAsked() (n int) {
	const header = 12 // the size of a frame header
	for _, f := range w.wire {
		m := new(pb.Message)
		if f.from == 1 && proto.Unmarshal(f.frame[header:], m) == nil && m.GetType() == pb.MsgVote {
			n++
		}
	}
	return n
}

// A candidate asks for votes only once its term and its own vote are on disk. Otherwise it could be elected,
// crash, and lead the same term again with different entries.
func TestVotesAreRequestedAfterTheTermIsSynced(t *testing.T) {
	w := newStepped(t, 1)
	candidate := w.nodes[0]
	for range 200 {
		w.now += 5 * time.Millisecond
		candidate.Raft(w.now, 0)
		if w.votesAsked() > 0 {
			t.Fatal("votes were asked for before the candidate's own was written")
		}
		wire := w.wire
		w.wire = nil
		for _, f := range wire {
			if err := w.nodes[f.to-1].Receive(f.from, f.frame); err != nil {
				t.Fatal(err)
			}
		}
		for _, voter := range w.nodes[1:] { // their clocks are stopped, so they never campaign
			voter.Raft(0, 0)
			if err := voter.Append(); err != nil {
				t.Fatal(err)
			}
		}
		if candidate.Status().Role == roleCandidate {
			break
		}
	}
	if role := candidate.Status().Role; role != roleCandidate {
		t.Fatalf("node 1 is %s", role)
	}
	if err := candidate.Append(); err != nil {
		t.Fatal(err)
	}
	if n := w.votesAsked(); n != 2 {
		t.Errorf("%d votes were requested after the append, want 2", n)
	}
}

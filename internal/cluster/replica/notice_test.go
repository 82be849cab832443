package replica

import (
	"fmt"
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// quietCluster returns a cluster in which no follower is eager. From then on it counts empty appends and
// acknowledgements.
func quietCluster(t *testing.T) (w *steppedCluster, leader, follower *steppedNode, notices, acks *int) {
	w = newStepped(t, 1)
	w.ready()
	leader = w.leader()
	quiet := w.now + 2*eagerFor
	w.until("it is quiet", func() bool { return w.now > quiet })
	notices, acks = new(int), new(int)
	for _, n := range w.nodes {
		n.network = frameSender(func(to uint64, urgent bool, frame []byte) bool {
			const header = 12
			if m := new(pb.Message); proto.Unmarshal(frame[header:], m) == nil && m.GetTo() == to {
				if m.GetType() == pb.MsgApp && len(m.Entries) == 0 {
					*notices++
				} else if m.GetType() == pb.MsgAppResp {
					*acks++
				}
			}
			return n.send(to, urgent, frame)
		})
	}
	return w, leader, w.nodes[leader.id%3], notices, acks
}

// Followers without clients learn of a commit with the next entry or the next tick.
func TestIdleFollowersGetNoticesLate(t *testing.T) {
	const times = 100
	w, leader, follower, notices, acks := quietCluster(t)
	began := w.now
	for i := range times {
		w.create(leader, fmt.Sprint("queue ", i))
	}
	ticks := int((w.now-began)/leader.opts.Limits.Tick) + 1
	if *notices > 4*ticks || *acks > 2*times+4*ticks || ticks > times/8 {
		t.Errorf("%d entries in %d ticks: %d notices, %d acknowledgements", times, ticks, *notices, *acks)
	}
	began = w.now
	w.until("the follower has applied all", func() bool { return follower.Status().Applied == leader.Status().Applied })
	if took := w.now - began; took > leader.opts.Limits.Tick+20*time.Millisecond {
		t.Errorf("the follower took %v", took)
	}
}

// A follower that is waiting for its own record or for a barrier does not have to wait for a tick. It also
// acknowledges nothing twice.
func TestWaitingFollowersGetNoticesAtOnce(t *testing.T) {
	const times, soon = 30, 40 * time.Millisecond
	w, leader, follower, _, acks := quietCluster(t)
	for i := range times {
		began := w.now
		w.create(follower, fmt.Sprint("queue ", i))
		if w.now-began > soon {
			t.Fatalf("record %d took %v", i, w.now-began)
		}
	}
	if *acks > 2*times+times/2 {
		t.Errorf("%d acknowledgements of %d entries", *acks, times)
	}
	for i := range times {
		quiet := w.now + eagerFor + time.Duration(i)*time.Millisecond
		w.until("it is quiet", func() bool { return w.now > quiet })
		w.create(leader, fmt.Sprint("other ", i))
		began, passed := w.now, false
		follower.Barrier(func(ok bool) { passed = ok })
		w.until("the barrier is passed", func() bool { return passed })
		if w.now-began > soon {
			t.Fatalf("barrier %d took %v", i, w.now-began)
		}
	}
}

// A lost acknowledgement is sent again, although it repeats the previous one.
func TestLostAcknowledgement(t *testing.T) {
	w, leader, follower, _, _ := quietCluster(t)
	network, last := follower.network, follower.log.LastIndex()
	follower.network = frameSender(func(uint64, bool, []byte) bool { return true })
	w.create(leader, "q")
	w.until("the follower has the entry", func() bool { return follower.log.LastIndex() > last })
	follower.network = network
	w.until("the leader knows", func() bool { return leader.progressOf(follower.id).Match == follower.log.LastIndex() })
}

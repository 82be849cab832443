package sim

import (
	"testing"
)

// TestSequentialOperationCostsOneEntryAndOneSync checks the cost of one operation at a time, for a client at a
// follower. An entry is one round trip to a quorum. The frames are those between nodes, including heartbeats.
func TestSequentialOperationCostsOneEntryAndOneSync(t *testing.T) {
	const times = 50
	transaction := func(sends int) func(*scriptedClient) {
		return func(p *scriptedClient) {
			d := p.begin()
			d.settle(p.take("a"))
			for range sends {
				d.send("b")
			}
			d.commit()
			d.committed()
		}
	}
	for name, do := range map[string]func(*scriptedClient){
		"send": func(p *scriptedClient) { p.stores("b") }, "accept": func(p *scriptedClient) { p.consumes("a") },
		"transfer": transaction(1), "one for ten": transaction(10),
	} {
		script, failures := perform(&scenario{name: name, play: func(s *stage) {
			p := s.goClient("client", s.gateway)
			for range times + 1 {
				p.stores("a")
			}
			p.listen("a", 100)
			do(p)
			frames := 0
			s.onFrame(func(*held, *frame) bool { frames++; return false })
			entries, syncs := len(s.leader.durable.entries), s.leader.disk.syncs
			for range times {
				do(p)
			}
			entries, syncs = len(s.leader.durable.entries)-entries, s.leader.disk.syncs-syncs
			t.Logf("%d of %s: %d entries, %d syncs at the leader, %d frames", times, name, entries, syncs, frames)
			s.must(entries <= times+3 && syncs >= times && syncs <= times+5 && frames <= 8*times, "want one entry, one sync and 8 frames at most for each")
		}})
		if len(failures) > 0 {
			t.Errorf("%s: %v\n%s", name, failures, script[max(0, len(script)-500):])
		}
	}
}

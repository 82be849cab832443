package forming

import "testing"

func TestNodeWithAListOfOneCreatesNoClusterWhileAMemberDialsIt(t *testing.T) {
	m := New("mq0", List{{Name: "mq0", Peer: "mq0:1"}})
	m.Become(Empty, "instance")
	creates := func() bool {
		own := m.Status(View{})
		return m.Step(own, View{}, []Answer{{Status: own}}).Action == Create
	}
	for round := range 3 * listenRounds {
		if round%(listenRounds/2) == 0 {
			m.Dialled()
		}
		if creates() {
			t.Fatalf("it creates a cluster in round %d", round)
		}
	}
	for range listenRounds {
		creates()
	}
	if !creates() {
		t.Error("it still waits after the calls have ended")
	}
}

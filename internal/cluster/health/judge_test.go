package health

import (
	"testing"
	"time"
)

const ms = time.Millisecond

func TestNodeIsSlowOnlyIfItsPeersAreMuchFaster(t *testing.T) {
	fast := Report{Sync: ms, FastestSync: ms}
	slowDisk := Report{Sync: 80 * ms, FastestSync: 80 * ms}
	paused := Report{Sync: 300 * ms, FastestSync: 300 * ms, Pause: 150 * ms}
	busy := paused
	busy.Busy = true
	for _, c := range []struct {
		name   string
		own    Report
		peers  []Report
		rounds int
		want   Cause
	}{
		{"slow disk", slowDisk, []Report{fast, fast}, slowRounds, SlowDisk},
		{"throttled", paused, []Report{fast, fast}, slowRounds, SlowCPU},
		{"a short spell", slowDisk, []Report{fast, fast}, slowRounds - 1, Healthy},
		{"busy with its own work", busy, []Report{fast, fast}, 100, Healthy},
		{"some slow syncs", Report{Sync: 80 * ms, FastestSync: ms}, []Report{fast, fast}, 100, Healthy},
		{"a peer is as slow", slowDisk, []Report{fast, slowDisk}, 100, Healthy},
		{"a peer is down", slowDisk, []Report{fast}, 100, SlowDisk},
		{"all peers are down", slowDisk, nil, 100, Healthy},
		{"the peers write nothing", slowDisk, []Report{{}, {}}, 100, Healthy},
	} {
		var j Judge
		for round := range c.rounds {
			now := time.Duration(round) * time.Second
			for id, r := range c.peers {
				j.Heard(now, uint64(id), r, Healthy)
			}
			j.Decide(now, c.own, []uint64{0, 1}, 2)
		}
		if j.Own() != c.want {
			t.Errorf("%s: the cause is %v, want %v", c.name, j.Own(), c.want)
		}
		if want := c.want != Healthy && len(c.peers) == 2; j.Acute() != want {
			t.Errorf("%s: gives up its work: %t", c.name, j.Acute())
		}
	}
}

// judgeRounds runs a round for each report. Both peers are fast, and one has the given verdict.
func judgeRounds(j *Judge, peer Cause, own ...Report) {
	for _, r := range own {
		now := j.peers[0].at + time.Second
		j.Heard(now, 0, Report{Sync: min(ms, r.Sync)}, peer)
		j.Heard(now, 1, Report{Sync: min(ms, r.Sync)}, Healthy)
		j.Decide(now, r, []uint64{0, 1}, 2)
	}
}

func TestRoundsWithoutASyncDoNotClearASlowDisk(t *testing.T) {
	var j Judge
	for range slowRounds {
		judgeRounds(&j, Healthy, Report{Sync: time.Second, FastestSync: time.Second})
		judgeRounds(&j, Healthy, make([]Report, 60)...)
	}
	if j.Own() != SlowDisk {
		t.Errorf("after rare slow syncs, the cause is %v", j.Own())
	}
	judgeRounds(&j, Healthy, Report{Sync: ms, FastestSync: ms})
	if j.Own() != Healthy {
		t.Errorf("after a fast sync, the cause is %v", j.Own())
	}
}

func TestOnlyLastingPausesCountAsHavingFollowedTheWork(t *testing.T) {
	paused := Report{Pause: 150 * ms}
	var j Judge
	judgeRounds(&j, SlowCPU, paused, Report{})
	judgeRounds(&j, Healthy, paused, paused, paused, paused)
	if !j.Acute() {
		t.Error("one earlier pause lets a throttled node keep its work")
	}
	j = Judge{}
	judgeRounds(&j, SlowCPU, paused, paused, paused, paused)
	if j.Acute() || j.Own() != SlowCPU {
		t.Errorf("gives up its work: %t, cause %v; want only an alarm", j.Acute(), j.Own())
	}
}

// Linux lets the process run for the first 10 ms of every 100.
func TestMeterSeesACPULimitInEveryRound(t *testing.T) {
	var m Meter
	rounds := 0
	for now := time.Duration(0); now < time.Minute; now += ms {
		if now%(100*ms) >= 10*ms {
			continue
		}
		if r, ended := m.Probe(now); ended {
			rounds++
			if r.Pause <= pauseMargin {
				t.Errorf("at %v, the mean pause is %v", now, r.Pause)
			}
		}
	}
	if rounds < 50 {
		t.Errorf("%d rounds in a minute", rounds)
	}
}

package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sort"
	"testing"

	"github.com/oncemq/oncemq/internal/cluster/forming"
	"github.com/oncemq/oncemq/internal/testkit/mutant"
)

// This simulation runs the real forming.Machine on every node, with a model of Raft and of the disks. Times are in
// milliseconds.
const (
	formingFaultsEnd = 12_000
	formingEnd       = 60_000
	formingSeeds     = 3000
)

// modelCluster is what Raft has committed. A member is identified by its volume.
type modelCluster struct {
	id               string
	members          map[int]*modelVolume // by position in the list
	voters, outgoing []*modelVolume
	served           bool
}

// modelVolume is the data of a member.
type modelVolume struct {
	host    *modelHost
	cluster *modelCluster
	state   forming.State
	votes   bool // it has applied a configuration in which it votes
}

// modelHost is one listed member.
type modelHost struct {
	volume  *modelVolume     // nil while it is empty
	machine *forming.Machine // nil while it is down, and new at every start
	status  forming.Status
	side    int // hosts reach each other if their sides are equal
	losses  int
}

type formingEvent struct {
	at  int
	run func()
}

type formingRun struct {
	rng       *rand.Rand
	now       int
	events    []formingEvent
	names     []string
	hosts     []*modelHost
	counts    map[string]int
	violation string
}

func (r *formingRun) after(delay int, run func()) {
	at := r.now + delay
	i := sort.Search(len(r.events), func(i int) bool { return r.events[i].at > at })
	r.events = slices.Insert(r.events, i, formingEvent{at, run})
}

func (r *formingRun) faulty(oneIn int) bool {
	return r.now < formingFaultsEnd && r.rng.IntN(oneIn) == 0
}

// delay returns the time that a message or a write takes.
func (r *formingRun) delay() int {
	if r.faulty(8) {
		return r.rng.IntN(1500)
	}
	return r.rng.IntN(10)
}

// later runs a step of h's process after a delay, unless the process has crashed by then.
func (r *formingRun) later(h *modelHost, delay int, run func()) {
	process := h.machine
	r.after(delay, func() {
		if h.machine == process {
			run()
		}
	})
}

// become changes the state of a node. Such moments attract faults, because the races are there.
func (r *formingRun) become(h *modelHost, s forming.State) {
	h.status.State, h.status.Instance, h.status.Cluster = s, fmt.Sprint(r.rng.Uint64()), ""
	if v := h.volume; v != nil {
		v.state, h.status.Cluster = s, v.cluster.id
		v.cluster.served = v.cluster.served || s == forming.Member
		if r.faulty(4) {
			r.after(r.delay(), r.fault)
		}
	}
}

func (r *formingRun) start(i int) {
	h := r.hosts[i]
	h.machine, h.status = &forming.Machine{Names: r.names, Self: i}, forming.Status{Name: r.names[i]}
	if r.faulty(20) {
		h.status.List = "another list"
		r.later(h, formingFaultsEnd-r.now, func() { r.start(i) })
	}
	if h.volume != nil {
		r.become(h, h.volume.state)
	} else {
		r.become(h, forming.Empty)
	}
	r.round(h)
}

// fault moves a host to another side of a partition, or crashes it, with or without the loss of its volume.
func (r *formingRun) fault() {
	i := r.rng.IntN(len(r.hosts))
	switch h := r.hosts[i]; {
	case r.rng.IntN(4) == 0:
		h.side = 1
		r.after(r.rng.IntN(3000), func() { h.side = 0 })
	case h.machine != nil:
		if h.machine = nil; h.volume != nil && r.rng.IntN(2) == 0 {
			h.volume = nil
			h.losses++
		}
		r.after(r.delay(), func() { r.start(i) })
	}
}

func (h *modelHost) reaches(other *modelHost) bool {
	return other.machine != nil && other.side == h.side
}

// round asks all members. Each answers at its own time, and the answers take time to return.
func (r *formingRun) round(h *modelHost) {
	if h.status.State == forming.Member {
		return
	}
	answers, open := make([]forming.Answer, len(r.hosts)), len(r.hosts)
	for i, other := range r.hosts {
		r.later(h, r.delay(), func() {
			if answers[i].Problem = "does not answer"; h.reaches(other) {
				answers[i] = forming.Answer{Status: other.status}
			}
			r.later(h, r.delay(), func() {
				if open--; open == 0 {
					r.act(h, h.machine.Step(h.status, h.volume != nil && h.volume.votes, answers))
				}
			})
		})
	}
}

func (r *formingRun) act(h *modelHost, d forming.Decision) {
	switch d.Action {
	case forming.Create:
		if slices.ContainsFunc(r.hosts, func(x *modelHost) bool { return x.volume != nil }) {
			r.violation = "a cluster was created while a member of another exists"
		}
		r.create(h)
		r.become(h, forming.Voter)
	case forming.Join:
		r.join(h, r.hosts[d.Via[r.rng.IntN(len(d.Via))]])
		return
	case forming.Promote:
		r.become(h, forming.Voter)
	case forming.Open:
		r.become(h, forming.Member)
	case forming.Discard:
		if h.volume.cluster.served && slices.ContainsFunc(r.hosts, func(x *modelHost) bool { return x.losses == 0 }) {
			r.violation = "a member discarded a cluster that has served clients"
		}
		r.counts["discarded"]++
		h.volume = nil
		r.become(h, forming.Empty)
	case forming.Wait:
	}
	r.later(h, 200, func() { r.round(h) })
}

func (r *formingRun) create(h *modelHost) {
	c := &modelCluster{id: fmt.Sprint(r.rng.Uint64())}
	h.volume = &modelVolume{host: h, cluster: c, state: forming.Member, votes: true}
	c.members, c.voters = map[int]*modelVolume{slices.Index(r.hosts, h): h.volume}, []*modelVolume{h.volume}
	r.after(100, func() { r.replicate(c) })
}

// join takes three steps, between which anything can fail: the token, the admission, and the write to the disk.
func (r *formingRun) join(h, sponsor *modelHost) {
	retry := func() { r.later(h, 200, func() { r.round(h) }) }
	via := sponsor.volume
	if via == nil || !h.reaches(sponsor) || !via.hasQuorum() {
		retry()
		return
	}
	v := &modelVolume{host: h, cluster: via.cluster, state: forming.AfterJoin(via.state)}
	r.later(h, r.delay(), func() {
		r.become(h, forming.Busy)
		r.later(h, r.delay(), func() {
			if !h.reaches(sponsor) || !via.hasQuorum() {
				r.become(h, forming.Empty)
				retry()
				return
			}
			if v.cluster.members[h.machine.Self] != nil {
				r.counts["replaced"]++
			}
			v.cluster.members[h.machine.Self] = v
			r.later(h, r.delay(), func() { h.volume = v; r.become(h, v.state); retry() })
		})
	})
}

func (v *modelVolume) exists() bool { return v.host.volume == v }

func (v *modelVolume) reaches(other *modelVolume) bool {
	return v.exists() && v.host.machine != nil && other.exists() && v.host.reaches(other.host)
}

func (v *modelVolume) hasQuorum() bool { return v.cluster.majority(v.reaches) }

// majority reports whether ok holds for a majority of the voters, and also of the outgoing ones.
func (c *modelCluster) majority(ok func(*modelVolume) bool) bool {
	for _, voters := range [][]*modelVolume{c.voters, c.outgoing} {
		if failed := slices.DeleteFunc(slices.Clone(voters), ok); len(voters) > 0 && 2*len(failed) > len(voters) {
			return false
		}
	}
	return true
}

// replicate lets a leader take one step: it ends a joint change, or begins one to the members that it reaches. The
// voters learn of their votes at different times.
func (r *formingRun) replicate(c *modelCluster) {
	r.after(50+r.delay(), func() { r.replicate(c) })
	at := slices.IndexFunc(c.voters, (*modelVolume).hasQuorum)
	if at < 0 {
		return
	}
	leader, joint := c.voters[at], c.outgoing != nil
	var reached []*modelVolume
	for i := range r.hosts {
		if v := c.members[i]; v != nil && leader.reaches(v) {
			reached = append(reached, v)
			if slices.Contains(c.voters, v) && !r.faulty(2) && v != leader {
				v.votes, c.outgoing = true, nil
			}
		}
	}
	leader.votes = leader.votes || c.outgoing == nil
	if !joint && len(reached)%2 == 1 && len(reached) >= len(c.voters) && !slices.Equal(reached, c.voters) {
		c.voters, c.outgoing = reached, c.voters
	}
}

// simulateForming runs one seed, and returns the first violation or "".
func simulateForming(seed uint64, counts map[string]int) string {
	r := &formingRun{rng: rand.New(rand.NewPCG(seed, 0)), counts: counts}
	for i := range []int{3, 3, 5}[seed%3] {
		r.names, r.hosts = append(r.names, fmt.Sprint("mq", i)), append(r.hosts, &modelHost{})
		r.after(r.rng.IntN(500), func() { r.start(i) })
	}
	if seed%2 == 0 { // one node was restored from a backup
		r.create(r.hosts[r.rng.IntN(len(r.hosts))])
	}
	for range r.rng.IntN(6) {
		r.after(r.rng.IntN(formingFaultsEnd), r.fault)
	}
	for len(r.events) > 0 && r.now < formingEnd && r.violation == "" {
		e := r.events[0]
		r.now, r.events = e.at, r.events[1:]
		if e.run(); r.now > formingFaultsEnd && r.formed() {
			counts["formed"]++
			return r.violation
		}
	}
	// Only an operator can recover a cluster that has lost most of its voters, if one that is left knew of its vote.
	needsOperator := slices.ContainsFunc(r.hosts, func(h *modelHost) bool {
		return h.volume != nil && h.volume.state != forming.Learner && !h.volume.cluster.majority((*modelVolume).exists)
	})
	losses := 0
	for _, h := range r.hosts {
		losses += h.losses
	}
	if r.violation == "" && (!needsOperator || losses < 2 && seed%2 == 1) {
		return "no cluster has formed"
	}
	counts["lost its majority"]++
	return r.violation
}

func (r *formingRun) formed() bool {
	return !slices.ContainsFunc(r.hosts, func(h *modelHost) bool {
		return h.volume == nil || h.volume.state != forming.Member || h.volume.cluster != r.hosts[0].volume.cluster
	})
}

func TestExactlyOneClusterFormsUnderFaults(t *testing.T) {
	counts := map[string]int{}
	for seed := range uint64(formingSeeds) {
		if violation := simulateForming(seed, counts); violation != "" {
			t.Fatalf("seed %d: %s", seed, violation)
		}
	}
	if t.Log(counts); counts["formed"] < formingSeeds/2 || counts["discarded"] == 0 || counts["replaced"] == 0 {
		t.Error("the seeds miss a case")
	}
}

func TestFormingFindsMutants(t *testing.T) {
	if !mutant.Enabled {
		t.Skip("only with -tags mutants")
	}
	defer mutant.Set("")
	for _, m := range mutant.Forming() {
		if !mutant.Set(m) {
			t.Fatalf("there is no mutant %q", m)
		}
		seed, violation := uint64(0), ""
		for ; violation == "" && seed < 10*formingSeeds; seed++ {
			violation = simulateForming(seed, map[string]int{})
		}
		if t.Logf("%s: seed %d: %s", m, seed-1, violation); violation == "" {
			t.Errorf("%s was not found", m)
		}
	}
}

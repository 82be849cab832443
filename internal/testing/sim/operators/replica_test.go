package operators

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/cluster/forming"
	"github.com/oncemq/oncemq/internal/cluster/replica"
)

// process is one run of a node.
type process struct {
	w       *world
	host    *host
	list    forming.List
	machine *forming.Machine
	round   round

	opened      *volume
	replica     *replica.Stepper // nil on an empty node
	log         replica.Log
	began, wake time.Duration
	links       []link
	inbox       []frame
	offered     *image
}

// link is the connection to one run of another replica.
type link struct {
	to      *process
	replica *replica.Stepper
}

type frame struct {
	from command.NodeID
	data []byte
}

// image is a copy of a node's state: a checkpoint or a backup.
type image struct {
	replica.Offer
	timeline uint16
	values   map[string][]byte
}

func (p *process) String() string {
	text := fmt.Sprintf("%s: %s, %q", p.host.Peer, p.machine.State(), p.round.reason)
	if p.replica == nil {
		return text
	}
	st := p.replica.Status()
	return fmt.Sprintf("%s, node %d of %v, %s in term %d, applied %d of %d, %+v, ready: %v", text, st.Node,
		p.opened.cluster, st.Role, st.Term, st.Applied, p.log.LastIndex(), st.Configuration, p.replica.Ready())
}

func (w *world) start(h *host) {
	h.process = &process{w: w, host: h, list: h.list, machine: forming.New(h.Name, h.list)}
	if h.volume == nil {
		h.process.become(forming.Empty)
	} else {
		h.process.open(h.volume)
	}
}

func (h *host) kill() {
	if h.process != nil && h.process.opened != nil {
		h.process.opened.disk.Kill()
	}
	h.process = nil
}

// open starts a replica on the volume.
func (p *process) open(v *volume) {
	w := p.w
	log, state, err := v.disk.Open()
	w.must(err)
	*p = process{w: w, host: p.host, list: p.list, machine: p.machine, opened: v, log: log, began: w.now}
	id := [16]byte{v.cluster.id}
	p.replica, err = replica.NewStepper(replica.StepOptions{
		Node: v.node, Voters: []command.NodeID{v.cluster.origin}, Cluster: id, Timeline: v.cluster.timeline,
		Name: p.host.Name, Addresses: command.Addresses{Peer: p.host.Peer},
		Log: log, State: state, Mailbox: noClients{}, Send: p.send,
		Rand: rand.New(rand.NewPCG(w.rng.Uint64(), 0)), Stream: w.next() << 20,
		Limits: replica.Limits{RetainBytes: w.retain, LogFlushBytes: w.retain},
		Checkpoint: func() (replica.Offer, error) {
			p.offered = p.copyState()
			return p.offered.Offer, nil
		},
		Drop: func(replica.Offer) { p.offered = nil },
	})
	w.must(err)
	p.machine.SetCluster(id, v.cluster.timeline, []uint64{uint64(v.cluster.origin)}, v.replaces)
	p.machine.SetRestored(v.restored)
	p.machine.Recall(v.halt)
	p.become(v.marker)
}

func (p *process) copyState() *image {
	values, index, err := p.opened.disk.Checkpoint()
	p.w.must(err)
	term, err := p.log.Term(index)
	p.w.must(err)
	offer := replica.Offer{Node: uint64(p.opened.node), Index: index, Term: term}
	copy(offer.ID[:], fmt.Sprint(p.w.next()))
	return &image{offer, p.opened.cluster.timeline, values}
}

func (p *process) knowsRemoved(other *process) bool {
	m := p.replica.Machine()
	_, timeline, _ := m.Cluster()
	return timeline == p.opened.cluster.timeline && m.Removed(other.opened.node)
}

// connect breaks and opens links, as package peer does.
func (p *process) connect() {
	w := p.w
	p.links = slices.DeleteFunc(p.links, func(l link) bool {
		ended := l.to.host.process != l.to || l.to.replica != l.replica
		if !ended && w.reaches(p.host, l.to.host) && !p.knowsRemoved(l.to) && !l.to.knowsRemoved(p) {
			return false
		}
		p.replica.PeerLost(uint64(l.to.opened.node))
		p.replica.PeerGone(uint64(l.to.opened.node), ended)
		return true
	})
	w.each(func(other *process) {
		switch l := (link{other, other.replica}); {
		case other == p || slices.Contains(p.links, l) || other.opened.cluster != p.opened.cluster:
		case !w.reaches(p.host, other.host) || p.knowsRemoved(other):
		case !other.knowsRemoved(p):
			p.links = append(p.links, l)
			p.replica.PeerUp(uint64(other.opened.node))
		case !other.knowsRemoved(other):
			p.replica.Removed(uint64(other.opened.node))
		}
	})
}

func (p *process) send(to uint64, _ bool, data []byte) bool {
	for _, l := range p.links {
		if uint64(l.to.opened.node) == to && l.to.replica == l.replica {
			l.to.inbox = append(l.to.inbox, frame{p.opened.node, data})
			return true
		}
	}
	return false
}

func (w *world) wall() int64 { return 1_800_000_000_000 + w.now.Milliseconds() }

// replicate runs the steps that have work, and reports whether there was any.
func (p *process) replicate() bool {
	r, now := p.replica, p.w.now-p.began
	for _, f := range p.inbox {
		p.w.must(r.Receive(uint64(f.from), f.data))
	}
	p.inbox = p.inbox[:0]
	if r.Pending() == (replica.Pending{}) && now < p.wake {
		return false
	}
	p.wake = r.Raft(now, p.w.wall())
	var err error
	if r.Pending().Append {
		err = r.Append()
	}
	if err == nil && r.Pending().Apply {
		err = r.Apply()
	}
	switch {
	case errors.Is(err, replica.ErrRemoved):
		p.opened.removed = true
		p.host.kill()
	case errors.Is(err, replica.ErrInstalled):
		p.opened.disk.Kill()
		p.open(p.opened)
	default:
		p.w.must(err)
	}
	return true
}

// maintain now and then truncates the log, offers a checkpoint, or installs one.
func (p *process) maintain() {
	if p.w.oneIn(10) && p.replica.Status().Leader == 0 {
		p.began += tick // Raft's timeouts are not random here, so clocks in lockstep would split every vote
	}
	if !p.w.oneIn(5) {
		return
	}
	p.w.must(p.replica.Maintain())
	wanted, ok := p.replica.Wanted()
	for _, l := range p.links {
		if c := l.to.offered; ok && c != nil && c.Offer == wanted {
			p.w.note(p.host, "installs a checkpoint")
			p.opened.disk.Kill()
			p.opened.disk.Install(c.values, c.Index, c.Term)
			p.open(p.opened)
			return
		}
	}
}

type noClients struct{}

func (noClients) Deliver(uint64, []command.Effect) {}
func (noClients) EpochBegun(command.Epoch)         {}
func (noClients) EpochEnded(string)                {}

package operators

import (
	"slices"
	"strconv"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/cluster/forming"
)

// slowestAnswer is the longest that a status request takes.
const slowestAnswer = 2 * time.Second

// round is where a node is in its loop of asking, deciding and acting.
type round struct {
	next            time.Duration // when the next round begins, which also gives up a join
	began, previous time.Duration // when this round and the one before it began
	own             forming.Status
	due             []time.Duration // when each member answers; nil between rounds
	answers         []forming.Answer
	reason          string
	then            func() // the next step of a join
}

func (p *process) become(s forming.State) { p.machine.Become(s, strconv.FormatUint(p.w.next(), 10)) }

func (p *process) observe() (v forming.View) {
	if p.replica != nil {
		v = forming.Observe(p.replica)
	}
	v.Swapped = p.host.volume != p.opened
	if p.host.ignoresSites {
		v.Members = slices.Clone(v.Members)
		for i := range v.Members {
			v.Members[i].Site = ""
		}
	}
	return v
}

func (p *process) pause() time.Duration {
	if p.machine.Settled() {
		return time.Second
	}
	return 2 * tick
}

// form does what is due in the node's loop.
func (p *process) form() {
	w, r := p.w, &p.round
	if then := r.then; then != nil {
		r.then = nil
		then()
		return
	}
	if w.now < r.next {
		return
	}
	if r.due == nil {
		p.beginRound()
	}
	for i, at := range r.due {
		if at == w.now {
			r.answers[i] = p.ask(p.list[i])
		}
	}
	if slices.Max(r.due) <= w.now {
		r.due = nil
		p.act(p.machine.Step(r.own, p.observe(), r.answers))
	}
}

func (p *process) beginRound() {
	w, r := p.w, &p.round
	if p.machine.State() == forming.Busy {
		p.become(forming.Empty)
	}
	r.previous, r.began = r.began, w.now
	r.own = p.machine.Status(p.observe())
	r.answers = make([]forming.Answer, len(p.list))
	r.due = slices.Repeat([]time.Duration{w.now}, len(p.list))
	if w.rough && w.oneIn(5) {
		r.due[w.rng.IntN(len(r.due))] += w.upTo(slowestAnswer).Truncate(tick)
	}
}

// dial returns the process at a listed address, or the answer of one that gives no status.
func (p *process) dial(x forming.Item) (other *process, failure forming.Answer) {
	for _, h := range p.w.hosts {
		switch {
		case h.Peer != x.Peer || !p.w.reaches(p.host, h):
		case h.secret != p.host.secret:
			failure.Problem = "refuses: " + forming.SecretsDiffer
			if v := h.process.opened; v != nil {
				failure.Claim = v.cluster.hex()
			}
			h.process.machine.Overheard(p.round.own)
			return nil, failure
		default:
			return h.process, failure
		}
	}
	return nil, forming.Answer{Problem: "does not answer"}
}

func (p *process) ask(x forming.Item) forming.Answer {
	other, failure := p.dial(x)
	if other == nil {
		return failure
	}
	other.machine.Heard(p.round.own)
	return forming.Answer{Status: other.machine.Status(other.observe())}
}

func (p *process) act(d forming.Decision) {
	w, h := p.w, p.host
	if d.Action != forming.Wait && d.Action != forming.Exit && h.volume != p.opened {
		w.fail("%s acts on a directory that it has not examined", h.Name)
	}
	if d.Reason != p.round.reason {
		w.logf("%v %s: %.90q", w.now, h.Peer, d.Reason)
	}
	p.round.reason = d.Reason
	switch d.Action {
	case forming.Create:
		p.create()
	case forming.Join:
		p.join(d.Via)
	case forming.Promote:
		h.volume.marker = forming.Voter
		p.become(forming.Voter)
	case forming.Open:
		w.served[h.volume.cluster] = true
		h.volume.marker = forming.Member
		p.become(forming.Member)
	case forming.Discard:
		p.discard()
	case forming.Exit:
		w.note(h, "notices another volume")
		h.kill()
	case forming.Wait:
		if p.opened != nil {
			p.opened.halt = p.machine.Halt()
		}
		p.round.next = w.now + p.pause()
	}
}

// create checks that no listed member has data, unless the operator has supplied some during the last two rounds.
func (p *process) create() {
	w := p.w
	for _, h := range w.hosts {
		if h.volume != nil && slices.Contains(p.list, h.Item) && w.mountedAt <= p.round.previous-tick {
			w.fail("a cluster is created although %s has data", h.Name)
		}
	}
	w.note(p.host, "creates a cluster")
	w.mount(p.host, w.newVolume(w.newCluster(0, 1), 1, forming.Voter))
	p.open(p.host.volume)
}

// discard checks that the cluster has never served. A node that has joined a cluster that was not open yet, and was not
// among those that it waited for, cannot know: it must be a replacement, or have had another list.
func (p *process) discard() {
	w, h := p.w, p.host
	if w.served[h.volume.cluster] && len(h.shelf) == 0 && !w.listsDiffered {
		w.fail("%s gives up a cluster that has served clients", h.Name)
	}
	w.note(h, "gives up its cluster")
	h.wipe()
}

// join takes three steps, between which anything can happen: the token, the admission, and the write to the disk.
func (p *process) join(via []int) {
	w := p.w
	p.round.next = w.now + p.pause()
	for _, i := range via {
		sponsor, _ := p.dial(p.list[i])
		if sponsor == nil || sponsor.replica == nil {
			continue
		}
		v := sponsor.observe()
		v.Members = sponsor.replica.Machine().Members()
		replace, err := sponsor.machine.Admit(v, p.round.own, p.host.Peer)
		if err != nil {
			p.round.reason = err.Error()
			continue
		}
		if p.host.copied {
			w.fail("a node with another cluster's list is admitted as %s", p.host.Name)
		}
		token := &command.TokenPut{Expires: w.wall() + 300_000, Replace: replace, Site: p.machine.Site()}
		copy(token.Hash[:], strconv.FormatUint(w.next(), 10))
		marker := forming.AfterJoin(sponsor.machine.State())
		p.request(sponsor, token, func(command.Effect) { p.useToken(sponsor, token.Hash, marker) })
		return
	}
}

func (p *process) useToken(sponsor *process, token [32]byte, marker forming.State) {
	h := p.host
	p.become(forming.Busy)
	add := &command.MemberAdd{Token: token, Key: token, Name: h.Name, Addresses: command.Addresses{Peer: h.Peer}}
	p.request(sponsor, add, func(e command.Effect) {
		if h.volume == nil { // a join refuses a directory with data
			p.w.note(h, "joins")
			h.volume = p.w.newVolume(sponsor.opened.cluster, command.DetailOf[command.NodeID](e), marker)
			p.open(h.volume)
		}
	})
}

// request has the sponsor commit a command, and continues with then if that succeeds in time.
func (p *process) request(sponsor *process, c command.Command, then func(command.Effect)) {
	w := p.w
	deadline := w.now + 3*time.Second
	p.round.next = deadline
	// A request that is not proposed times out like one that is lost.
	_ = sponsor.replica.Request(c, func(e command.Effect, err error) {
		if e.Refusal != nil {
			p.round.reason = e.Refusal.Description
		} else if err == nil && w.now < deadline && w.reaches(p.host, sponsor.host) {
			p.round.then = func() { then(e) }
		}
	})
}

package operators

import (
	"slices"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/cluster/forming"
)

// careless plays an operator who makes mistakes at any moment, and in the end puts the settings right.
func (w *world) careless() {
	mistakes := []func(*host){
		(*host).kill, w.loseVolume, w.loseVolume, w.bringBack, w.runAlone, w.editList, w.editSecret, w.cutOff,
		w.recoverAnyway, w.restoreBackup,
	}
	switch w.rng.IntN(6) {
	case 0:
		for _, h := range w.site("") {
			w.runAlone(h)
		}
	case 1:
		w.loseFirstCopy()
	case 2, 3:
		w.await("the cluster has formed", w.green)
	}
	for range w.rng.IntN(6) {
		w.pass(w.upTo(2 * time.Second))
		mistakes[w.rng.IntN(len(mistakes))](w.anyHost())
	}
	w.within(splitLimit+2*time.Second, func() bool { return len(w.splits) == 0 && w.oneIn(15) })
	w.repair()
}

// loseFirstCopy takes away the first volume of a cluster as soon as there is a second.
func (w *world) loseFirstCopy() {
	first := w.listed[w.rng.IntN(2)]
	if first != w.listed[0] {
		w.runAlone(first)
		w.mountedAt = -time.Hour
	}
	w.await("a node joins", func() bool {
		return slices.ContainsFunc(w.listed, func(h *host) bool { return h != first && h.volume != nil })
	})
	w.loseVolume(first)
}

func (w *world) loseVolume(h *host) {
	w.note(h, "loses its volume")
	h.wipe()
}

// bringBack mounts the host's last volume over its directory, even while the node runs.
func (w *world) bringBack(h *host) {
	for i, v := range slices.Backward(h.shelf) {
		if v != nil {
			w.note(h, "gets an old volume back")
			w.mount(h, v)
			h.shelf[i] = nil
			return
		}
	}
}

func (w *world) editList(h *host) {
	if h.Site != "" {
		return
	}
	w.note(h, "gets another list")
	w.listsDiffered = true
	h.kill()
	h.list = listOf(w.site(""))
	switch w.rng.IntN(3) {
	case 0:
		h.list = forming.List{h.Item}
	case 1:
		slices.Reverse(h.list)
	default:
		h.list = append(h.list, forming.Item{Name: "x", Peer: "x:1"}, forming.Item{Name: "y", Peer: "y:1"})
	}
}

func (w *world) editSecret(h *host) {
	w.note(h, "gets another secret")
	h.secret = 1 - h.secret
}

func (w *world) cutOff(h *host) {
	w.note(h, "is cut off")
	h.cutUntil = w.now + w.upTo(5*time.Second)
}

// hasState reports whether the host runs a replica that has applied its own admission.
func (h *host) hasState() bool {
	if !h.hasReplica() {
		return false
	}
	_, member := h.process.replica.Machine().Member(h.volume.node)
	return member
}

func (w *world) recoverAnyway(h *host) {
	switch {
	case !h.hasState():
	case h.process.replica.Status().Standby:
		w.promote(h)
	default:
		w.force(h)
	}
}

func (w *world) restoreBackup(h *host) {
	if source := w.anyHost(); source.hasState() {
		w.note(h, "is restored")
		w.restoreAnew(h, source.process.copyState())
	}
}

// repair corrects the settings, and empties the nodes that do not belong to the best cluster. Only a cluster without a
// majority's data gets a forced recovery. Any other must come back by itself.
func (w *world) repair() {
	w.rough = false
	w.configure(w.listed...)
	for _, h := range w.listed {
		h.secret = 1
		h.cutUntil = 0
	}
	for end := w.now + patience; !w.within(time.Second, w.green); {
		if w.now > end {
			w.fail("the cluster does not come back with the right settings")
		}
		for _, h := range w.listed {
			if h.volume != nil && h.volume.removed {
				w.loseVolume(h)
			}
		}
		if !slices.ContainsFunc(w.listed, func(h *host) bool { return h.volume != nil && !h.hasReplica() }) {
			w.keepBestCluster()
		}
	}
}

func (w *world) keepBestCluster() {
	var best *host
	for _, ok := range []func(*host) bool{w.hasMajority, (*host).hasState, (*host).hasReplica} {
		for _, h := range w.listed {
			if best == nil && ok(h) && h.volume.marker != forming.Learner {
				best = h
			}
		}
	}
	if best == nil {
		return // empty nodes and learners need no help
	}
	switch {
	case w.hasMajority(best):
	case best.hasState():
		w.force(best)
	default:
		w.loseVolume(best)
		return
	}
	for _, h := range w.listed {
		if h.volume != nil && h.volume.cluster != best.volume.cluster {
			w.loseVolume(h)
		}
	}
}

// hasMajority reports whether the mounted volumes of h's cluster are a majority of its newest configuration.
func (w *world) hasMajority(h *host) bool {
	if !h.hasReplica() {
		return false
	}
	newest := h.process.replica.Status()
	present := map[command.NodeID]int{}
	w.each(func(p *process) {
		if p.opened.cluster != h.volume.cluster {
			return
		}
		present[p.opened.node] = 1
		if st := p.replica.Status(); st.Applied > newest.Applied {
			newest = st
		}
	})
	for _, voters := range [][]command.NodeID{newest.Configuration.Voters, newest.Configuration.Outgoing} {
		count := 0
		for _, id := range voters {
			count += present[id]
		}
		if len(voters) > 0 && 2*count <= len(voters) {
			return false
		}
	}
	return true
}

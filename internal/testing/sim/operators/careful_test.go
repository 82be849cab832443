package operators

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/cluster/forming"
)

// careful plays an operator who does one thing at a time, and the next at the moment that all nodes are ready. The
// cluster must survive that without a recovery.
func (w *world) careful() {
	tasks := []func(){
		w.replaceMachines, w.replaceMachines, w.addStray, w.copySettings, w.mountLate, w.resize, w.recoverCluster,
	}
	w.form()
	for range 1 + w.rng.IntN(2) {
		tasks[w.rng.IntN(len(tasks))]()
		w.await("all nodes are ready", w.green)
		if w.listed[0].volume.cluster != w.kept {
			w.fail("another cluster has taken the place of %v", w.kept)
		}
	}
}

func (w *world) anyHost() *host { return w.anyOf(w.listed) }

func (w *world) anyOf(hosts []*host) *host { return hosts[w.rng.IntN(len(hosts))] }

// site returns the listed hosts of a site.
func (w *world) site(name string) []*host {
	return slices.DeleteFunc(slices.Clone(w.listed), func(h *host) bool { return h.Site != name })
}

func listOf(hosts []*host) (list forming.List) {
	for _, h := range hosts {
		list = append(list, h.Item)
	}
	return list
}

// configure enables the hosts with the right list, and restarts those that had another.
func (w *world) configure(hosts ...*host) {
	list := listOf(w.listed)
	for _, h := range hosts {
		if !slices.Equal(h.list, list) {
			h.kill()
		}
		h.list = list
		h.enabled = true
	}
}

func (h *host) stop() {
	h.kill()
	h.enabled = false
}

// wipe kills the process and takes its volume away.
func (h *host) wipe() {
	h.kill()
	if h.volume != nil {
		h.shelf = append(h.shelf, h.volume)
	}
	h.volume = nil
}

func (w *world) mount(h *host, v *volume) {
	h.volume = v
	w.mountedAt = w.now
}

// restore gives a host a copy of a state, as the only voter of c.
func (w *world) restore(h *host, from *image, c cluster) {
	h.wipe()
	w.mount(h, w.newVolume(c, c.origin, forming.Member))
	h.volume.disk.Install(from.values, from.Index, from.Term)
}

// restoreAnew restores a backup as a new cluster.
func (w *world) restoreAnew(h *host, backup *image) {
	w.restore(h, backup, w.newCluster(backup.timeline+1, 1))
	h.volume.restored = true
}

func (w *world) force(h *host) {
	w.note(h, "is forced into a new cluster")
	old := h.volume
	w.restore(h, h.process.copyState(), w.newCluster(old.cluster.timeline+1, old.node))
	h.volume.replaces = strings.TrimSuffix(old.cluster.hex()+","+old.replaces, ","+forming.ReplacesNothing)
	if w.oneIn(4) {
		h.volume.replaces = "" // v0.5.0 has done it
	}
}

func (w *world) promote(h *host) {
	w.note(h, "is promoted")
	old := h.volume.cluster
	w.restore(h, h.process.copyState(), cluster{old.id, old.timeline + 1, h.volume.node})
}

func (w *world) runAlone(h *host) {
	w.note(h, "has run alone")
	h.wipe()
	w.mount(h, w.newVolume(w.newCluster(0, 1), 1, forming.Member))
}

func (w *world) replaceMachines() {
	for range 2 {
		w.await("all nodes are ready", w.green)
		h := w.anyHost()
		w.note(h, "is replaced")
		h.wipe()
	}
}

// addStray gives one node the data of another cluster. That must not stop any other.
func (w *world) addStray() {
	stray := w.anyHost()
	if w.oneIn(2) {
		w.runAlone(stray)
	} else {
		w.force(stray)
	}
	if w.oneIn(2) {
		stray.cutUntil = w.now + 5*time.Second // the others have a leader again by then
	}
	w.await("the stray node halts", func() bool {
		if slices.ContainsFunc(w.listed, func(h *host) bool { return h != stray && h.halted() }) {
			w.fail("the stray node %s has stopped a member", stray.Name)
		}
		return stray.halted()
	})
	w.note(stray, "halts as a stray")
	stray.wipe()
}

// copySettings starts a node of a second cluster, in whose list one address is still the first cluster's.
func (w *world) copySettings() {
	namesake := w.listed[0]
	h := w.addHost(namesake.Name, fmt.Sprint("copy:", w.next()), "")
	w.note(h, "has copied settings")
	h.list = forming.List{h.Item, {Name: w.listed[1].Name, Peer: "nowhere:1"}, w.listed[2].Item}
	h.copied = true
	h.enabled = true
	namesake.stop()
	w.pass(w.upTo(4 * time.Second))
	w.configure(namesake)
	h.stop()
}

// mountLate starts all nodes but the first before their volumes are there. The first has lost its own.
func (w *world) mountLate() {
	for _, h := range w.listed {
		h.wipe()
	}
	w.listed[0].stop()
	w.pass(w.upTo(time.Second))
	for _, h := range w.listed[1:] {
		w.bringBack(h)
	}
	w.configure(w.listed[0])
}

// resize grows a cluster of three to five, or shrinks one of five to three.
func (w *world) resize() {
	switch len(w.listed) {
	case 3:
		for _, name := range []string{"mq3", "mq4"} {
			w.listed = append(w.listed, w.addHost(name, fmt.Sprint(name, ":", w.next()), ""))
		}
		w.note(w.listed[0], "grows")
		w.configure(w.listed[3:]...)
	case 5:
		w.shrink()
	}
	for _, h := range w.listed {
		w.await("all nodes are ready", w.green)
		w.configure(h)
	}
}

func (w *world) shrink() {
	first, leaving := w.listed[0], w.listed[3:]
	w.note(first, "shrinks")
	ids := []command.NodeID{leaving[0].volume.node, leaving[1].volume.node}
	slices.Sort(ids)
	w.await("two nodes have left", func() bool {
		if w.now%time.Second == 0 { // the command is repeated, whatever its answer
			_ = first.process.replica.Request(&command.MemberRemove{Nodes: ids}, func(command.Effect, error) {})
		}
		return leaving[0].volume.removed && leaving[1].volume.removed
	})
	w.listed = w.listed[:3]
}

// recoverCluster stops all nodes, and continues with one. The others then come back with their data, and must halt.
func (w *world) recoverCluster() {
	survivor := w.anyHost()
	if survivor.process.replica.Status().Standby {
		w.promote(survivor)
	} else {
		w.force(survivor)
	}
	w.kept = survivor.volume.cluster
	for _, h := range w.listed {
		h.stop()
	}
	w.configure(survivor)
	w.await("the survivor has started", survivor.hasReplica)
	if w.oneIn(2) {
		w.await("the survivor is ready", survivor.ready)
	}
	w.configure(w.listed...)
	old := slices.DeleteFunc(slices.Clone(w.listed), func(h *host) bool { return h == survivor })
	for _, h := range old {
		w.await("an old node halts", h.halted)
	}
	if w.oneIn(2) {
		w.restartWithout(survivor)
	}
	for _, h := range old {
		h.wipe()
	}
}

// restartWithout restarts the halted nodes while the node for which they have halted is down. None may serve.
func (w *world) restartWithout(winner *host) {
	winner.stop()
	for _, h := range w.listed {
		h.kill()
	}
	if w.within(3*time.Second, func() bool { return slices.ContainsFunc(w.listed, (*host).serves) }) {
		w.fail("a halted node serves after a restart")
	}
	w.configure(winner)
}

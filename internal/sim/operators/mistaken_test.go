package operators

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/oncemq/oncemq/internal/cluster/forming"
)

// settleLimit is how long the nodes get to react to a mistake: all rounds in which another cluster may ask.
const settleLimit = 15 * time.Second

// mistaken plays an operator who makes one mistake beside a majority that has all data. That majority must serve, no
// other cluster may serve in its place, and every halt must end with its cause.
func (w *world) mistaken() {
	mistakes := []func(){
		w.restoreOneNode, w.restoreOneNode, w.restoreOnPurpose, w.lendStandbySite, w.lendStandbySite, w.growFromOne,
		w.swapVolumes, w.restoreOnlyStandby,
	}
	mistakes[w.rng.IntN(len(mistakes))]()
	w.protected = nil
	w.await("all nodes are ready", w.green)
	if w.listed[0].volume.cluster != w.kept {
		w.fail("another cluster has taken the place of %v", w.kept)
	}
}

// form waits for the cluster of the listed hosts.
func (w *world) form() {
	w.await("the cluster has formed", w.green)
	w.kept = w.listed[0].volume.cluster
}

// formAnew replaces the hosts, which have not started yet, by those of two sites, and waits for their cluster.
func (w *world) formAnew(main, standbys int) {
	w.hosts, w.listed = nil, nil
	w.addListed(main, "")
	w.addListed(standbys, "dr")
	w.configure(w.listed...)
	w.form()
}

func (w *world) addListed(n int, site string) {
	for range n {
		name := fmt.Sprint("mq", len(w.listed))
		w.listed = append(w.listed, w.addHost(name, name+":0", site))
	}
}

func without(hosts []*host, h *host) []*host {
	return slices.DeleteFunc(slices.Clone(hosts), func(x *host) bool { return x == h })
}

func all(hosts []*host, ok func(*host) bool) func() bool {
	return func() bool { return !slices.ContainsFunc(hosts, func(h *host) bool { return !ok(h) }) }
}

func (w *world) stopAll() {
	for _, h := range w.listed {
		h.stop()
	}
}

// forbid fails if bad holds at any time while the nodes settle.
func (w *world) forbid(what string, bad func() bool) {
	if w.within(w.upTo(settleLimit), bad) {
		w.fail("%s", what)
	}
}

// checkProtected checks that no node of a majority with all data has halted (C17).
func (w *world) checkProtected() {
	for _, h := range w.protected {
		if h.halted() {
			w.fail("%s has halted, although its cluster has a majority with all data", h.Name)
		}
	}
}

// restoreOneNode gives one node stale data after a power cut: a backup, or the volume of an unrelated cluster that has
// been recovered. The other nodes start before it, with it, or after it has begun to serve.
func (w *world) restoreOneNode() {
	w.form()
	stale, backup := w.anyHost(), w.listed[0].process.copyState()
	others := without(w.listed, stale)
	w.stopAll()
	w.note(stale, "is restored beside a majority")
	w.restore(stale, backup, w.newCluster(1, 1))
	if w.oneIn(4) {
		stale.volume.replaces = w.newCluster(0, 1).hex()
	}
	switch w.rng.IntN(6) {
	case 0, 1:
		stale.secret = 1
	case 2:
		w.haltAsReleased(others, stale)
	}
	if others[0].storesHalt() || w.oneIn(2) {
		w.startTogether(stale, others)
	} else {
		w.startLate(stale, others)
	}
	w.await("the majority serves", all(others, (*host).serves))
	w.protected = others
	if w.oneIn(2) {
		stale.stop()
	}
	w.forbid("the restored node serves again", stale.serves)
	stale.wipe()
	stale.secret = 0
	w.configure(stale)
}

// restoreOnlyStandby restores a backup on the standby of a single voter, while that voter is down.
func (w *world) restoreOnlyStandby() {
	w.formAnew(1, 1)
	main, stale := w.listed[0], w.listed[1]
	backup := main.process.copyState()
	w.stopAll()
	w.note(stale, "is restored beside a majority")
	w.restore(stale, backup, w.newCluster(1, 1))
	stale.secret = w.rng.IntN(2)
	w.startLate(stale, []*host{main})
	w.await("the voter serves", main.serves)
	stale.wipe()
	stale.secret = 0
}

// haltAsReleased halts the hosts for the winner, as v0.5.0 does when it starts beside a restored node.
func (w *world) haltAsReleased(hosts []*host, winner *host) {
	c := winner.volume.cluster
	record := forming.Winner{Name: winner.Name, Cluster: fmt.Sprint(c.hex(), "/", c.timeline), Origin: uint64(c.origin)}
	for _, h := range hosts {
		h.volume.halt = forming.Halt{
			Cluster: w.kept.hex(), List: h.list.String(), Winners: map[string]forming.Winner{winner.Peer: record},
		}
	}
}

func (h *host) storesHalt() bool { return len(h.volume.halt.Winners) > 0 }

// startTogether starts all nodes. The stale one must never serve.
func (w *world) startTogether(stale *host, others []*host) {
	if !others[0].storesHalt() {
		w.protected = others
	}
	w.configure(w.listed...)
	for _, h := range w.listed {
		w.start(h)
	}
	w.await("the restored node halts", func() bool {
		if stale.serves() {
			w.fail("the restored node serves beside a majority that answers")
		}
		return stale.halted()
	})
}

// startLate lets the stale node serve alone, and then starts the others one by one.
func (w *world) startLate(stale *host, others []*host) {
	w.protected = others
	w.configure(stale)
	w.await("the restored node serves", stale.serves)
	for _, h := range others {
		w.configure(h)
		w.pass(w.upTo(2 * time.Second))
	}
	w.await("the restored node halts", stale.halted)
}

// restoreOnPurpose restores a backup, and empties the other nodes before they start or only after the restored one
// has halted for them.
func (w *world) restoreOnPurpose() {
	w.form()
	first, backup := w.listed[0], w.anyHost().process.copyState()
	w.stopAll()
	w.note(first, "is restored on purpose")
	w.restore(first, backup, w.newCluster(1, 1))
	w.kept = first.volume.cluster
	if w.oneIn(2) {
		w.configure(w.listed...)
		w.await("the restored node halts", first.halted)
	}
	for _, h := range without(w.site(""), first) {
		h.wipe()
	}
	w.configure(w.listed...)
	w.await("the main site is ready", all(w.site(""), (*host).ready))
	for _, h := range w.site("dr") {
		h.wipe()
	}
}

// lendStandbySite runs a drill on the machines of the standby site, while the main site loses a node that it can spare.
func (w *world) lendStandbySite() {
	w.formAnew([]int{1, 3, 3}[w.rng.IntN(3)], 3)
	main, drill := w.site(""), w.site("dr")
	w.protected = main
	w.note(drill[0], "is lent to a drill")
	secret := w.rng.IntN(3)
	if secret == 0 || w.oneIn(3) {
		w.stopAll() // with the same secret, the drill creates no cluster while the main site asks for it
	}
	w.startDrill(drill, secret)
	w.configure(main...)
	w.await("the main site serves", all(main, (*host).serves))
	spared := main[w.rng.IntN(len(main))]
	spared.stop()
	if len(main) == 1 || w.oneIn(3) {
		w.configure(spared)
	} else {
		main = without(main, spared)
	}
	w.pass(w.upTo(settleLimit))
	w.await("the main site serves", all(main, (*host).serves))
	if len(w.site("")) == 3 && w.oneIn(2) {
		w.copyListToDrill(drill)
	}
	for _, h := range drill {
		h.wipe()
		h.secret = 0
	}
	w.configure(w.listed...)
}

func (w *world) startDrill(drill []*host, secret int) {
	var list forming.List
	for _, h := range drill {
		list = append(list, forming.Item{Name: h.Name, Peer: h.Peer})
	}
	for _, h := range drill {
		h.wipe()
		h.list = list
		h.secret = secret
		h.enabled = true
	}
	w.await("the drill is ready", all(drill, (*host).ready))
}

// copyListToDrill gives the drill the main site's list. It halts, until one of the two no longer lists the other.
func (w *world) copyListToDrill(drill []*host) {
	own := drill[0].list
	w.note(drill[0], "lists the main site in a drill")
	if w.oneIn(2) {
		w.stopAll()
		w.configure(drill...)
		w.pass(w.upTo(5 * time.Second))
	}
	w.configure(w.listed...)
	w.await("the drill halts", all(drill, (*host).halted))
	if drill[0].secret == 0 {
		return
	}
	if w.oneIn(2) {
		relist(drill, own)
	} else {
		relist(w.site(""), listOf(w.site("")))
	}
	w.await("the drill is ready again", all(drill, (*host).ready))
}

// relist restarts the hosts with another list.
func relist(hosts []*host, list forming.List) {
	for _, h := range hosts {
		h.kill()
		h.list = list
		h.enabled = true
	}
}

// growFromOne grows a cluster of one node to three, and takes the first node's volume away.
func (w *world) growFromOne() {
	w.formAnew(1, 0)
	first, short := w.listed[0], w.listed[0].list
	w.addListed(2, "")
	others := w.listed[1:]
	w.configure(others...)
	if !w.within(5*time.Second, w.green) {
		w.configure(first)
		w.await("the cluster has grown", w.green)
	}
	if w.oneIn(2) {
		relist(w.listed[:1], short) // v0.5.0 has let the cluster grow like this
		w.awaitReport(others[0], "mq0 lists only itself")
	} else {
		first.cutUntil = w.now + w.upTo(settleLimit)
	}
	w.protected = others
	w.note(first, "loses the volume from which a cluster grew")
	first.wipe()
	w.forbid("the first node creates a second cluster", func() bool {
		return first.volume != nil && first.volume.cluster != w.kept
	})
	w.await("the majority serves", all(others, (*host).serves))
	w.configure(first)
}

func (w *world) awaitReport(h *host, text string) {
	w.await(h.Name+" reports that "+text, func() bool {
		return h.serves() && strings.Contains(h.process.round.reason, text)
	})
}

// swapVolumes attaches each of two or three volumes to the next machine, and puts them back once that is reported.
func (w *world) swapVolumes() {
	w.form()
	w.protected = w.listed
	var moved []*host
	for _, i := range w.rng.Perm(len(w.listed))[:2+w.rng.IntN(2)] {
		moved = append(moved, w.listed[i])
	}
	w.note(moved[0], "gets another member's volume")
	w.rotateVolumes(moved)
	w.awaitReport(w.anyHost(), moved[0].Name+" runs on the volume of "+moved[1].Name)
	w.await("all nodes are ready", w.green)
	for range moved[1:] {
		w.rotateVolumes(moved)
	}
	w.await("nothing is reported", all(w.listed, func(h *host) bool { return h.ready() && h.process.round.reason == "" }))
	moved[0].wipe()
}

// rotateVolumes gives each host the volume of the next.
func (w *world) rotateVolumes(hosts []*host) {
	first := hosts[0].volume
	for i, h := range hosts {
		h.kill()
		h.volume = first
		if i+1 < len(hosts) {
			h.volume = hosts[i+1].volume
		}
	}
}

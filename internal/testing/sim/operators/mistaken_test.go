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

// makeStale gives a host a backup, or the volume of an unrelated cluster that has been recovered.
func (w *world) makeStale(h *host, backup *image) {
	w.note(h, "is restored beside a majority")
	w.restoreAnew(h, backup)
	if w.oneIn(3) {
		h.volume.replaces = w.newCluster(0, 1).hex()
		h.volume.restored = false
	}
}

// restoreOneNode gives one node stale data after a power cut. The other nodes start before it, with it, or later.
func (w *world) restoreOneNode() {
	w.form()
	stale, backup := w.anyHost(), w.listed[0].process.copyState()
	others := without(w.listed, stale)
	w.stopAll()
	w.makeStale(stale, backup)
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

// restoreOnlyStandby gives stale data to the standby of a single voter, while that voter is down.
func (w *world) restoreOnlyStandby() {
	w.formAnew(1, 1)
	main, stale := w.listed[0], w.listed[1]
	backup := main.process.copyState()
	w.stopAll()
	w.makeStale(stale, backup)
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
	if stale.volume.restored && stale.secret == 0 && w.protected != nil && w.oneIn(2) {
		w.startSlowly(stale, others[0])
	}
	w.configure(w.listed...)
	for _, h := range w.listed {
		if h.process == nil {
			w.start(h)
		}
	}
	w.await("the restored node halts", func() bool {
		if stale.serves() {
			w.fail("the restored node serves beside a majority that answers")
		}
		return stale.halted()
	})
}

// startSlowly starts the restored node a little before an old voter, and leaves the two alone for a while.
func (w *world) startSlowly(stale, voter *host) {
	w.note(stale, "starts before the old cluster")
	w.configure(stale)
	early := w.within(w.upTo(3*time.Second), stale.serves)
	w.configure(voter)
	if early || w.within(w.upTo(settleLimit), stale.serves) {
		w.fail("the restored node serves while the old cluster starts")
	}
}

// startLate leaves the stale node alone, and then starts the others one by one. It must wait for them if it knows that
// it was restored.
func (w *world) startLate(stale *host, others []*host) {
	w.protected = others
	w.configure(stale)
	if stale.volume.restored {
		w.forbid("the restored node serves while the old cluster is silent", stale.serves)
	} else {
		w.await("the stale node serves", stale.serves)
	}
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
	w.restoreAnew(first, backup)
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
	var backup *image
	if w.oneIn(2) {
		backup = main[0].process.copyState()
	}
	secret := w.rng.IntN(3)
	if secret == 0 || w.oneIn(3) {
		w.stopAll() // with the same secret, the drill creates no cluster while the main site asks for it
	}
	w.startDrill(drill, secret, backup)
	w.configure(main...)
	w.await("the main site serves", all(main, (*host).serves))
	spared := w.anyOf(main)
	spared.stop()
	if len(main) == 1 || w.oneIn(3) {
		w.configure(spared)
	} else {
		main = without(main, spared)
	}
	w.pass(w.upTo(settleLimit))
	w.await("the main site serves", all(main, (*host).serves))
	switch {
	case backup != nil && len(w.site("")) == 3 && !w.oneIn(3):
		w.copyListToReleasedDrill(main, drill)
	case backup != nil || w.oneIn(2):
		w.copyListToDrill(main, drill)
	}
	for _, h := range drill {
		h.wipe()
		h.secret = 0
		h.ignoresSites = false
	}
	w.configure(w.listed...)
}

// startDrill starts a new cluster, or one from the backup if that is not nil.
func (w *world) startDrill(drill []*host, secret int, backup *image) {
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
	if backup != nil {
		w.restoreAnew(drill[0], backup)
	}
	w.await("the drill is ready", all(drill, (*host).ready))
}

// copyListToDrill gives the main site's list to a drill. It halts, whatever is left of the main site, until it has its
// own list again.
func (w *world) copyListToDrill(main, drill []*host) {
	own := drill[0].list
	w.note(drill[0], "lists the main site in a drill")
	w.configure(drill...)
	w.await("the drill halts", all(drill, (*host).halted))
	w.forbid("the drill serves again", func() bool { return slices.ContainsFunc(drill, (*host).serves) })
	w.await("the main site serves", all(main, (*host).serves))
	if drill[0].secret != 0 {
		relist(drill, own)
		w.await("the drill is ready again", all(drill, (*host).ready))
	}
}

// copyListToReleasedDrill gives the main site's list to a drill that, like v0.5.0, does not halt by itself. It halts
// once the main site is complete, and until one of the two no longer lists the other.
func (w *world) copyListToReleasedDrill(main, drill []*host) {
	own := drill[0].list
	w.note(drill[0], "lists the main site in a drill of an older release")
	for _, h := range drill {
		h.ignoresSites = true
	}
	if drill[0].secret != 0 {
		w.protected = nil // without a common secret, two nodes cannot prove that they outrank three
	}
	if drill[0].secret != 0 && len(main) == 2 {
		w.outnumberMainSite(main, drill)
	} else if w.oneIn(2) {
		w.stopAll()
		w.configure(drill...)
		w.pass(w.upTo(5 * time.Second))
	}
	w.configure(w.listed...)
	w.await("the drill halts", all(drill, (*host).halted))
	w.await("the main site serves", all(w.site(""), (*host).serves))
	if drill[0].secret == 0 {
		return
	}
	w.pass(settleLimit)
	w.protected = w.site("")
	w.anyOf(w.protected).stop()
	w.forbid("the drill serves again", func() bool { return slices.ContainsFunc(drill, (*host).serves) })
	w.protected = nil
	if w.oneIn(2) {
		relist(drill, own)
	} else {
		relist(w.site(""), listOf(w.site("")))
	}
	w.await("the drill is ready again", all(drill, (*host).ready))
}

// outnumberMainSite lets two voters halt for a drill of three that lists them. They must serve again when it stops.
func (w *world) outnumberMainSite(main, drill []*host) {
	w.note(drill[0], "outnumbers the main site")
	w.configure(drill...)
	w.await("the main site halts", all(main, (*host).halted))
	for _, h := range drill {
		h.stop()
	}
	w.await("the main site serves", all(main, (*host).serves))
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
		first.list = listOf(w.listed)
		if w.oneIn(2) {
			first.kill()
		} else {
			first.process.list = first.list
			first.process.round = round{}
			first.process.machine.SetList(first.list)
		}
		w.await("the cluster has grown", w.green)
	}
	if w.oneIn(2) {
		relist(w.listed[:1], short) // v0.5.0 has let the cluster grow like this
		w.awaitReport(others[0], "mq0 lists only itself")
		if w.oneIn(2) {
			w.loseFirstVolumeUnheard(first, others)
			return
		}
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

// loseFirstVolumeUnheard starts a node with a list of one and no data while the others are down. It cannot tell that
// from a first start, so it serves. It must halt once it hears them.
func (w *world) loseFirstVolumeUnheard(first *host, others []*host) {
	w.note(first, "loses its volume while nobody asks for it")
	w.stopAll()
	first.wipe()
	first.enabled = true
	w.await("the first node serves", first.serves)
	w.protected = others
	w.configure(others...)
	w.await("the first node halts", first.halted)
	w.await("the majority serves", all(others, (*host).serves))
	first.wipe()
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

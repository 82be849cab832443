package sim

import "time"

// startOptionalClients starts the clients that the knobs select, beyond the basic producers and consumers. It
// starts at most maxClients.
func (w *workload) startOptionalClients(maxClients int, any func() string) {
	if w.knobs.polls && maxClients >= 2 {
		maxClients -= 2
		w.private = append(w.private, "d")
		p := w.newProducer("dp", "d", 80)
		p.pace = 8 * w.knobs.think
		w.jobs = append(w.jobs, p, w.newPoller("d0", "d", 0))
	}
	if w.knobs.twins && maxClients >= 3 {
		maxClients -= 3
		w.private = append(w.private, "e")
		p := w.newProducer("ep", "e", 60)
		p.pace = 6 * w.knobs.think
		w.jobs = append(w.jobs, p)
		one, two := w.newPoller("e0", "e", time.Second), w.newPoller("e1", "e", time.Second)
		two.at = (one.at + 1) % w.cluster.knownNodes()
		w.jobs = append(w.jobs, one, two)
	}
	if w.knobs.numbers && maxClients >= 1 {
		maxClients--
		w.jobs = append(w.jobs, w.newNumbered("n0", any(), 30))
	}
	if w.knobs.topics && maxClients >= 6 {
		maxClients -= 6
		w.startTopics()
	}
	if w.knobs.traits && maxClients >= 5 {
		maxClients -= 5
		w.startSelectorConsumers()
		w.jobs = append(w.jobs, w.newBrowser("b0", any()))
	}
	if w.knobs.ordered && maxClients >= 4 {
		maxClients -= 4
		w.startOrdered()
	}
	if w.knobs.repeats && maxClients >= 3 {
		maxClients -= 3
		w.startDuplicateSenders()
	}
	if w.knobs.prepares && maxClients >= 2 {
		maxClients -= 2
		w.startManager(any)
	}
	if w.manager != nil && maxClients >= 3 && w.chance(50) { // runs with features have no prepared transactions
		maxClients -= 3
		w.startRoutes()
	}
	if w.hasSlowSweeps() && maxClients >= 3 {
		maxClients -= 3
		w.startSlowSweeps()
	}
	if w.knobs.repeats && w.knobs.firstLevel == 0 && !w.knobs.features && maxClients >= 3 {
		maxClients -= 3
		w.startOutbox()
	}
	if w.knobs.features {
		w.startFeatures(maxClients)
	}
	if w.hasMoveOperator() && maxClients >= 1 {
		w.startMoveOperator()
	}
	if w.knobs.hostile && maxClients >= 1 {
		w.jobs = append(w.jobs, w.newHostile("hostile0", "hostile-queue", 8))
	}
}

func (w *workload) hasMoveOperator() bool { return w.cfg.Nodes == 0 && w.cfg.Seed/4%16 == 0 }

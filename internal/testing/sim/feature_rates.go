package sim

import (
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// startRates lets workers and other consumers read a backlog under max-rate, group-rate or both. They fail and release
// some messages. No span of one period may have more deliveries than a rate allows (C34).
func (w *workload) startRates() {
	if !w.cfg.Rates || w.knobs.firstLevel != 0 {
		return
	}
	var ofQueue, ofGroup command.Rate
	if w.cfg.Seed%3 != 0 {
		ofQueue = command.NewRate(uint64(15+w.rng.IntN(50)), 1000)
	}
	if w.cfg.Seed%3 != 1 {
		ofGroup = command.NewRate(uint64(5+w.rng.IntN(20)), 1000)
	}
	groups := slices.Repeat([]string{"busy", "busy", "other", ""}, 20)
	start := func() {
		w.watchRates(groups, ofQueue, ofGroup)
		for _, name := range []string{"first", "second"} {
			c := w.newConsumer(name, customers, 1_000)
			c.handlers, c.pace, c.stays = w.rng.IntN(3), w.knobs.think/4, true
			w.jobs = append(w.jobs, c)
		}
	}
	w.order(&command.PolicyPut{Pattern: customers, Values: []command.PolicyValue{
		{Setting: command.MaxRate, Number: uint64(ofQueue)}, {Setting: command.GroupRate, Number: uint64(ofGroup)},
	}}, func() {
		if !w.windingDown {
			w.storeBacklog(groups, start)
		}
	})
}

// uptimeSpan has the uptimes in ms between which a delivery was made.
type uptimeSpan struct{ from, to int64 }

// watchRates checks the deliveries that the nodes hand to their gateways. groups has the group of each stored message.
// A node applies several entries in one step, so the time of a delivery is exact only if its step had a single one.
func (w *workload) watchRates(groups []string, ofQueue, ofGroup command.Rate) {
	type progress struct {
		index  uint64
		uptime int64
	}
	spans, before := map[string][]uptimeSpan{}, map[*node]progress{}
	var fresh []command.DeliveryRef
	w.cluster.handed = func(n *node, effects []command.Effect) {
		q, _ := n.step.Machine().Queue(customers)
		// A resumed link is told again of earlier deliveries, which a lost node may never have handed on.
		resumes := slices.ContainsFunc(effects, func(e command.Effect) bool { return e.Kind == command.EffectLinkOpened })
		for i := range effects {
			if e := &effects[i]; e.Kind == command.EffectDeliver && e.Incarnation == q.Incarnation && !resumes {
				fresh = append(fresh, e.Ref)
			}
		}
	}
	w.cluster.stepped = func(n *node) {
		now := progress{n.step.Status().Applied, n.step.Machine().Clocks().Uptime}
		span := uptimeSpan{before[n].uptime, now.uptime}
		if now.index == before[n].index+1 {
			span.from = span.to
		}
		for _, ref := range fresh {
			spans["the queue"] = append(spans["the queue"], span)
			w.checkRate("the queue", ofQueue, spans["the queue"])
			if group := groups[ref.Message-1]; group != "" {
				spans[group] = append(spans[group], span)
				w.checkRate("group "+group, ofGroup, spans[group])
			}
		}
		before[n], fresh = now, nil
	}
}

// checkRate counts the deliveries that were surely made within one period, from each delivery on.
func (w *workload) checkRate(what string, rate command.Rate, spans []uptimeSpan) {
	for _, first := range spans {
		var n uint64
		for _, other := range spans {
			if other.from >= first.from && other.to <= first.from+int64(rate.Period()) {
				n++
			}
		}
		if rate != 0 && n > rate.Count() {
			w.fail("K2", "%s has had %d deliveries in the period from %d ms, at a rate of %v", what, n, first.from, rate)
			return
		}
		if rate != 0 && n == rate.Count() {
			w.count("rate used in full")
		}
	}
}

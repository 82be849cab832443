package sim

import (
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// wallClockSlack is how far the cluster's wall-clock time may be ahead of the true time, after it was set and
// while all clocks are right.
const wallClockSlack = time.Second

// extras inserts setTime and finalize among the operator's steps, at random.
func (o *operator) extras() {
	for _, step := range []func(){o.setTime, o.finalize} {
		if o.w.chance(40) {
			at := o.w.rng.IntN(len(o.steps) + 1)
			o.steps = append(o.steps[:at:at], append([]func(){step}, o.steps[at:]...)...)
		}
	}
}

// setTime lets the leader's clock run ahead, and then corrects it. It fixes the machines' clocks first, and
// then sets the cluster's wall-clock time, which is the only way for that time to go back [4.5]. Once that is
// confirmed, no leader may restore the old time.
func (o *operator) setTime() {
	w := o.w
	if w.clocks != nil { // a second wrong clock would be a majority
		o.done()
		return
	}
	wrong := w.leader()
	wrong.wallOffset = time.Duration(1+w.rng.IntN(20)) * 15 * time.Minute
	w.logf("n%d's wall clock is off by %v, and nobody sees it for a while", wrong.id, wrong.wallOffset)
	w.after(w.between(200*time.Millisecond, time.Second), func() {
		for _, n := range w.nodes {
			n.wallOffset = 0
		}
		w.clocksRight = true
		set := func() command.Command {
			return &command.SetTime{Wall: began.Add(w.now).UnixMilli(), By: "operator"}
		}
		o.ask(set, func(e command.Effect) {
			if e.Refusal != nil {
				w.fail("K6", "civil time can't be set: %s", e.Refusal.Description)
			}
			w.count("civil time set")
			w.logf("civil time is set, and was %v ahead", time.UnixMilli(e.Wall).Sub(began.Add(w.now)).Round(time.Second))
			w.timeSet = true
			o.done()
		})
	})
}

// checkWallClock checks that the cluster's wall-clock time has not jumped ahead again since it was set, if all
// clocks stayed right (K6).
func (w *cluster) checkWallClock() {
	if !w.timeSet || !w.clocksRight || w.fatal != "" {
		return
	}
	m := w.machine()
	if m == nil {
		return
	}
	if ahead := time.UnixMilli(m.Clocks().Wall).Sub(began.Add(w.now)); ahead > wallClockSlack {
		w.fail("K6", "civil time was set, and is %v ahead again", ahead)
	}
}

// finalize requests the next feature level. No node supports it, so the cluster must refuse [7.1].
func (o *operator) finalize() {
	w := o.w
	m := w.machine()
	if m == nil {
		o.done()
		return
	}
	level, _ := m.Level()
	raise := func() command.Command { return &command.Finalize{Level: level + 1, Version: "sim"} }
	o.ask(raise, func(e command.Effect) {
		if e.Refusal == nil {
			w.fail("K6", "the cluster went up to level %d, which nobody knows", level+1)
		} else {
			w.count("finalize refused")
			w.logf("level %d is refused: %s", level+1, e.Refusal.Description)
		}
		o.done()
	})
}

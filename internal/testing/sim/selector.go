package sim

import "time"

// picked is a queue whose consumers all have selectors. None selects green messages, so those stay.
const picked = "s"

// selectorConsumer is a consumer with a selector that must receive every matching message (K10). A matching
// message that is never delivered is effectively lost.
type selectorConsumer struct {
	*consumer
	has cachedCheck // whether it has received all matching messages
}

// startSelectorConsumers starts a producer, and two or three consumers with selectors.
func (w *workload) startSelectorConsumers() {
	w.private = append(w.private, picked)
	p := w.newProducer("sp", picked, 60)
	p.pace = 4 * w.knobs.think
	w.jobs = append(w.jobs, p)
	for i, color := range []string{"red", "blue", "red"}[:2+w.rng.IntN(2)] {
		c := w.newConsumer("s"+string('0'+rune(i)), picked, 1_000)
		c.color, c.stays = color, true
		w.jobs = append(w.jobs, &selectorConsumer{consumer: c})
	}
}

func (x *selectorConsumer) over() bool {
	switch {
	case x.ended():
		return true
	case !x.consumer.over():
		return false
	}
	return x.has.holds(x.w.now, func() bool { return x.missing() == nil })
}

// cachedCheck caches the result of an expensive check for 50 ms of simulated time.
type cachedCheck struct {
	again  time.Duration
	answer bool
}

func (s *cachedCheck) holds(now time.Duration, ask func() bool) bool {
	if now >= s.again {
		s.again, s.answer = now+50*time.Millisecond, ask()
	}
	return s.answer
}

// missing returns a matching message that no consumer has settled, or nil.
func (x *selectorConsumer) missing() *message {
	for _, m := range x.w.checker.history.list {
		if m.queue == picked && m.color == x.color && m.sent == done && !m.settledByAny() && !x.w.checker.mayHaveExpired(m) {
			return m
		}
	}
	return nil
}

func (x *selectorConsumer) about() string {
	s := x.consumer.about() + " what is " + x.color
	if m := x.missing(); m != nil {
		s += ", has not got " + m.about()
	}
	return s
}

// settledByAny reports whether any client has consumed the message, or may have.
func (m *message) settledByAny() bool {
	for _, h := range m.settles {
		if h.result != undone {
			return true
		}
	}
	return false
}

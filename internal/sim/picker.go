package sim

import "time"

// picked is a queue of which consumers take with selectors alone; what is green is for nobody and stays.
const picked = "s"

// picker is a consumer with a selector that goes on until nothing is left that fits it (K10): a message that it isn't given although it waits is as good as lost.
type picker struct {
	*consumer
	has seldom // all that fits
}

// startPickers starts a producer and two or three consumers with selectors.
func (w *workload) startPickers() {
	w.private = append(w.private, picked)
	p := w.newProducer("sp", picked, 60)
	p.pace = 4 * w.knobs.think
	w.jobs = append(w.jobs, p)
	for i, color := range []string{"red", "blue", "red"}[:2+w.rng.IntN(2)] {
		c := w.newConsumer("s"+string('0'+rune(i)), picked, 1_000)
		c.color, c.stays = color, true
		w.jobs = append(w.jobs, &picker{consumer: c})
	}
}

func (x *picker) over() bool {
	switch {
	case x.ended():
		return true
	case !x.consumer.over():
		return false
	}
	return x.has.holds(x.w.now, func() bool { return x.missing() == nil })
}

// seldom is the answer to a question that costs much: it is asked every 50 ms at most.
type seldom struct {
	again  time.Duration
	answer bool
}

func (s *seldom) holds(now time.Duration, ask func() bool) bool {
	if now >= s.again {
		s.again, s.answer = now+50*time.Millisecond, ask()
	}
	return s.answer
}

// missing is a message that fits and that nobody has taken.
func (x *picker) missing() *message {
	for _, m := range x.w.checker.history.list {
		if m.queue == picked && m.color == x.color && m.sent == done && !m.settledByAny() && !x.w.checker.mayHaveExpired(m) {
			return m
		}
	}
	return nil
}

func (x *picker) about() string {
	s := x.consumer.about() + " what is " + x.color
	if m := x.missing(); m != nil {
		s += ", has not got " + m.about()
	}
	return s
}

// settledByAny says that somebody has consumed a message, or may have.
func (m *message) settledByAny() bool {
	for _, h := range m.settles {
		if h.took != undone {
			return true
		}
	}
	return false
}

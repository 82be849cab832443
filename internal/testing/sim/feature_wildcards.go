package sim

import "strings"

// Topics below [topic], and two patterns for them.
const (
	localTopic = topic + ".local"
	deepTopic  = topic + ".local.sport"
	oneLevel   = topic + ".*"
	allLevels  = topic + ".#"
)

// reaches reports whether a message that was sent to one address belongs to the receivers of another. The patterns
// are spelled out, so that the checker doesn't share the product's matching code.
func reaches(sentTo, receivedFrom string) bool {
	switch receivedFrom {
	case oneLevel:
		return sentTo == localTopic
	case allLevels:
		return strings.HasPrefix(sentTo, topic)
	}
	return sentTo == receivedFrom
}

// startWildcards starts publishers on two of the three topics, and a subscriber for each pattern. The subscribers
// publish to the third.
func (w *workload) startWildcards() {
	for _, x := range [][2]string{{"wp0", localTopic}, {"wp1", deepTopic}} {
		p := w.newProducer(x[0], x[1], 30)
		p.pace = 8 * w.knobs.think
		w.jobs = append(w.jobs, p)
	}
	for _, x := range [][2]string{{"w0", oneLevel}, {"w1", allLevels}} {
		s := subscription{container: x[0], pattern: x[1], stays: w.chance(60)}
		if w.chance(70) {
			s.name, s.durable = "wild", true
		}
		w.jobs = append(w.jobs, w.newSubscriber(x[0], w.checker.newSubscription(s)))
	}
}

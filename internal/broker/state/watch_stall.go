package state

import (
	"cmp"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/seqnum"
	msgcodec "github.com/oncemq/oncemq/internal/message"
)

// This file finds the problems of a queue's or subscription's messages. The symptoms are their age (watch_age.go) and
// their loss (addresses_outflow.go). Everything else only explains those.

// Backlog says why the messages of a stalled queue or subscription are not consumed yet.
type Backlog struct {
	// Stopped is the time in seconds for which work has been ready while no message was consumed (watch_stopped.go).
	Stopped uint64
	// KeepsExpired is true for an expiry-address without a sign of consumers. Its messages are lost already, and no work.
	KeepsExpired bool
	// Held counts the messages that connected consumers hold, Reserved those of clients that may reconnect, and
	// Prepared those of transactions that are prepared or undecided.
	Held, Reserved, Prepared uint64
	// Refused counts the waiting messages that a consumer has settled as undeliverable-here.
	Refused int
	// Idle counts the consumers that would take any message, and Selective those that would if their selector matched.
	Idle, Selective   int
	Exclusive, Paused bool
	Groups            GroupsInfo
	// Census names the groups that make up the backlog. Only ProblemsOf sets it.
	Census Census
	// Hoarder is a busy consumer of serial groups that holds several, while they could go to others. Only ProblemsOf sets
	// it.
	Hoarder *StalledConsumer
	// LastError is the error with which a handler has returned one of the next messages, or empty. Only ProblemsOf sets
	// it.
	LastError string
}

// appendStalls lists temporary addresses only to explain them, because late replies are often left unread there.
func (v problemFinder) appendStalls(all []Problem, a *address) []Problem {
	all = v.appendHolds(all, a)
	isUnwatched := v.policies.rulesOf(a).limits().isUnwatched() && v.policies.ofSubscriptions.Len() == 0
	if !v.explains && (a.owned() || isUnwatched) {
		return all
	}
	if !a.topic {
		return v.appendStallsOf(all, a.queue, nil, maxCounted)
	}
	delays, backlogs := v.delaysOf(a), uint64(0)
	for _, s := range a.subs {
		if v.explains && !s.deleting && s.waiting() > 1 {
			backlogs++
		}
	}
	for _, s := range a.subs {
		if !s.deleting {
			all = v.appendStallsOf(all, s, delays, maxCounted/max(backlogs, 1))
		}
	}
	return all
}

// appendStallsOf reads up to counted messages for a census.
func (v problemFinder) appendStallsOf(all []Problem, s *subscription, delays delayIndex, counted uint64) []Problem {
	a := s.address
	if a.depth == 0 && s.outflow.lastLoss == 0 {
		return all
	}
	own := v.policies.limitsOf(s)
	p := Problem{
		Address: a.name, Topic: a.topic, Holders: []Holder{holderOf(s)}, StallTime: own.stallTime(),
		OwnStallTime: own.stallSeconds != v.policies.rulesOf(a).limits().stallSeconds,
		Paused:       a.pause != nil, Intended: a.owned() || own.isUnwatched(), Level: v.cluster.level.number,
	}
	add := func(kind ProblemKind, age uint64, consumer *StalledConsumer) {
		p.Kind = kind
		p.Age = age
		p.Consumer = consumer
		if !p.Intended || v.explains {
			all = append(all, p)
		}
	}
	if left, ok := v.expiresIn(s, v.now); ok && p.Holders[0].Depth > 0 && left <= s.expiry.UnusedMillis/1000/4 {
		p.ExpiresIn, p.Expiry = left, s.expiry.UnusedMillis/1000
		add(ProblemExpiring, 0, nil)
	}
	if s.outflow.lastLoss != 0 && !v.mayLose(a) {
		if s.drops != (dropRun{}) && v.cluster.age(s.drops.last, v.now) < dropMemory {
			add(ProblemDropping, uint64(s.drops.last-s.drops.first), nil)
		}
		recent := s.outflow.window(v.cluster.age(s.outflow.periodStart, v.now))
		if recent.lossy() && max(recent.lost, s.outflow.spell.lost) >= minLost {
			p.Lost, p.Consumed = recent.lost, recent.consumed
			add(ProblemLosing, 0, nil)
		}
	}
	age, anyDue := v.dueAge(s, delays, v.now)
	if !anyDue {
		return all
	}
	alone, waitsForOwn := v.pausedFor(s, s.pause, delays, v.now)
	whole, waitsForWhole := v.pausedFor(s, a.pause, delays, v.now)
	if (waitsForOwn || waitsForWhole) && (a.topic || !v.policies.takesDeadLetters(a.name)) {
		add(ProblemPaused, max(alone, whole), nil)
	}
	p.Backlog = v.backlogOf(s)
	if v.explains && counted > 1 && s.waiting() > 1 {
		p.Backlog.Census = v.censusOf(s, counted, delays)
	}
	if hung := v.silentLink(s); hung != nil {
		add(ProblemHung, v.cluster.unsettledFor(hung, v.now), v.describeStalled(hung))
	}
	p.Intended = p.Intended || s.paused()
	if seq, consumer := v.looping(s); consumer != nil {
		x := ageSearch{view: v.View, s: s, now: v.now}
		add(ProblemLooping, x.ageOf(seq), consumer)
	}
	p.Intended = p.Intended || v.isMeantToWait(s)
	p.Backlog.KeepsExpired = !a.topic && v.policies.isTarget(command.ExpiryAddress, a.name) &&
		!v.addresses.isLiveWork(a.name)
	if !p.Intended && !p.Backlog.KeepsExpired {
		p.Backlog.Stopped = v.stoppedFor(s, delays)
	}
	isPaced := v.subscriptions.pacerOf(s, false) != nil || v.subscriptions.pacerOf(s, true) != nil
	untouched := s.inFlight == 0 && s.retrying.Len() == 0 && !isPaced
	if untouched && p.Backlog.Idle > 0 && s.retries.countOnHold() > 0 { // all that waits is behind those on hold
		return all
	}
	matchesNone := p.Backlog.Selective == len(s.links) && (!isPaced || len(s.links) == 0)
	if s.waiting() > 0 && (untouched || matchesNone) {
		add(ProblemUnread, age, nil)
	}
	rest, failing := v.splitAge(s, age, delays)
	add(ProblemBehind, max(rest, p.Backlog.Stopped), nil)
	if failing > 0 {
		add(ProblemFailing, failing, nil)
	}
	return all
}

// dropMemory is the number of seconds after the last drop for which messages count as being dropped.
const dropMemory = 15 * 60

// mayLose reports whether a is a ring or a last-value queue, or collects dead letters.
func (v problemFinder) mayLose(a *address) bool {
	r := v.policies.rulesOf(a)
	return r.whenFull == command.FullRing || (!a.topic && (r.lastValue != "" || v.policies.takesDeadLetters(a.name)))
}

// expiresIn returns the seconds until subscription-expiry deletes s. ok is false if that time is not running.
func (v *View) expiresIn(s *subscription, now int64) (seconds uint64, ok bool) {
	if s.expiry == nil || s.expiry.due == 0 {
		return 0, false
	}
	uptime := v.cluster.uptime + max(0, now-v.cluster.wall.now)
	return uint64(max(0, s.expiry.due-uptime) / 1000), true
}

func (v problemFinder) backlogOf(s *subscription) *Backlog {
	b := &Backlog{Exclusive: v.policies.exclusive(s), Paused: s.paused(), Refused: len(s.restricted)}
	v.addGroups(&b.Groups, s)
	for _, l := range s.links {
		if l.conn == nil {
			b.Reserved += uint64(l.held)
			continue
		}
		b.Held += uint64(l.held)
		if l.ready() && l.filter == nil {
			b.Idle++
		} else if l.ready() {
			b.Selective++
		}
	}
	b.Prepared = s.inFlight - b.Held - b.Reserved
	if v.explains {
		b.LastError = v.nextError(s)
	}
	if v.explains && s.groups != nil {
		b.Hoarder = v.hoarder(s)
	}
	return b
}

// annotationRetryReason is the annotation in which a consumer says why it returns a message without a failure or delay.
const annotationRetryReason = "x-opt-oncemq-retry-reason"

// nextError returns the value of Backlog.LastError.
func (v problemFinder) nextError(s *subscription) (text string) {
	visit := func(mi uint32) {
		key := annotationRetryReason
		if di := v.deliveries.of(s, mi); di != 0 && v.deliveries.records.At(di).isFailing() {
			key = annotationLastError
		}
		text = cmp.Or(text, string(msgcodec.Encoded(v.deliveries.overlayOf(s, mi)).Lookup(key).Name()))
	}
	for _, l := range s.links {
		if l.first != 0 && v.deliveries.records.At(l.first).calls > 0 {
			visit(v.deliveries.records.At(l.first).message)
		}
	}
	for _, set := range []seqnum.Set{s.returned, s.retrying} {
		if seq, ok := set.First(); ok {
			if mi := v.store.residentIn(v.store.chunks.At(v.store.chunk(s.address, seq>>chunkBits)), seq); mi != 0 {
				visit(mi)
			}
		}
	}
	return truncate(text, maxDescription)
}

// slowSeconds is how long a consumer's oldest delivery must be unsettled before it is said to hold up the others.
const slowSeconds = 2

// hoarder returns the value of Backlog.Hoarder.
func (v problemFinder) hoarder(s *subscription) *StalledConsumer {
	if !v.policies.serial(s.address) || v.policies.exclusive(s) || len(s.links) < 2 {
		return nil
	}
	var most *link
	for _, l := range s.links {
		isSlow := l.conn != nil && l.held > 1 && v.cluster.unsettledFor(l, v.now) >= slowSeconds
		if isSlow && (most == nil || l.held > most.held) {
			most = l
		}
	}
	if most == nil {
		return nil
	}
	return v.describeStalled(most)
}

// silentLink returns the consumer of s that has left a delivery unsettled for longest, or nil.
func (v problemFinder) silentLink(s *subscription) (hung *link) {
	for _, l := range s.links {
		if l.conn == nil || l.first == 0 {
			continue
		}
		if hung == nil || v.cluster.unsettledFor(l, v.now) > v.cluster.unsettledFor(hung, v.now) {
			hung = l
		}
	}
	return hung
}

// looping returns a message of s that is delivered again and again. consumer is nil if there is none.
func (v problemFinder) looping(s *subscription) (seq uint64, consumer *StalledConsumer) {
	for _, l := range s.links {
		if l.conn == nil || l.first == 0 {
			continue
		}
		if d := v.deliveries.records.At(l.first); v.isLoop(s, loopOf(s, 0, d)) {
			return v.store.messages.At(d.message).seq, v.describeStalled(l)
		}
	}
	// With a redelivery delay, it is hardly ever held.
	if x := s.address.lastLoop; x != nil && x.subscription == s.id && s.retrying.Has(x.seq) && v.isLoop(s, x) {
		return x.seq, &StalledConsumer{Attempts: x.attempts, Failures: x.failures, Fails: x.fails()}
	}
	return 0, nil
}

// isLoop reports whether a message has had many attempts that follow neither the default schedule, nor retry-for, nor
// times that its consumer names. Unless its handler releases it, only failures count as attempts, because a prefetch
// can add any number.
func (v problemFinder) isLoop(s *subscription, x *loop) bool {
	attempts := x.attempts
	if x.excused {
		attempts = x.failures + 1
	}
	isPlanned := x.timed || (v.policies.rulesOf(s.address).plansRetries && x.fails())
	return attempts >= loopingAttempts && !isPlanned
}

func (v problemFinder) describeStalled(l *link) *StalledConsumer {
	d := v.deliveries.records.At(l.first)
	return &StalledConsumer{
		Conn: l.conn.info(), Held: l.held, Attempts: d.attempt, Resumes: l.session != nil,
		Failures: d.failures, Fails: loopOf(l.sub, 0, d).fails(),
	}
}

// fails reports whether the message returns because it fails.
func (x *loop) fails() bool { return x.failures > x.attempts/2 || (x.excused && x.failures > 0) }

// isMeantToWait reports whether s is a ring near its limit, or a queue that collects dead letters. In a topic, each
// subscription is a ring of its own.
func (v problemFinder) isMeantToWait(s *subscription) bool {
	a := s.address
	f := v.fillOf(a)
	if a.topic {
		f.Messages, f.Bytes = holderOf(s).Depth, s.bytes()
	}
	isFullRing := f.high() && v.policies.rulesOf(a).whenFull == command.FullRing
	return isFullRing || (!a.topic && v.policies.takesDeadLetters(a.name))
}

package state

import (
	"cmp"
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// This file decides where work has stopped. The console, the commands, the metrics and the events all use its result.

// ProblemKind says what is wrong. Its values are part of the admin API and of the metrics.
type ProblemKind string

// These problems concern the senders of an address.
const (
	// ProblemFull means that a limit of the address refuses or holds its senders.
	ProblemFull ProblemKind = "full"
	// ProblemNearlyFull means that the address has used four fifths of such a limit.
	ProblemNearlyFull ProblemKind = "nearly-full"
	// ProblemHeldBack means that the cluster is short of memory or disk space, and that this backlog must shrink.
	ProblemHeldBack ProblemKind = "held-back"
	// ProblemQuota means that a sender is refused at its quota of stored bytes.
	ProblemQuota ProblemKind = "quota"
)

// These problems are stalls of a queue or subscription. They are normal for a while, so each has an age.
const (
	// ProblemHung means that a consumer has not settled its oldest delivery.
	ProblemHung ProblemKind = "hung"
	// ProblemLooping means that a message is delivered again and again.
	ProblemLooping ProblemKind = "looping"
	// ProblemUnread means that messages wait, and that no consumer takes them.
	ProblemUnread ProblemKind = "unread"
	// ProblemBehind means that a message is due and not consumed, whatever the cause. It leaves out a few groups that
	// wait for a retry or for their rate.
	ProblemBehind ProblemKind = "behind"
	// ProblemFailing means that a message keeps failing, and that its group waits for it.
	ProblemFailing ProblemKind = "failing"
	// ProblemDropping means that messages expire, and that none has been consumed since the first of them.
	ProblemDropping ProblemKind = "dropping"
	// ProblemPaused means that a message has arrived during a pause, which goes on.
	ProblemPaused ProblemKind = "paused"
)

// ProblemExpiring means that a subscription with messages is in the last quarter of its subscription-expiry.
const ProblemExpiring ProblemKind = "expiring"

// ProblemLosing means that a quarter of the messages that have recently left a queue or subscription were lost.
const ProblemLosing ProblemKind = "losing"

// ProblemOnHold means that failed messages of a queue or subscription wait for an operator, and their groups with them.
const ProblemOnHold ProblemKind = "on-hold"

// IsOfReader reports whether a problem of this kind is about the messages of one queue or subscription.
func (k ProblemKind) IsOfReader() bool {
	return k.IsStall() || k == ProblemExpiring || k == ProblemLosing || k == ProblemOnHold
}

// IsStall reports whether a problem of this kind has an age.
func (k ProblemKind) IsStall() bool {
	return k.ExplainsAge() || k == ProblemDropping || k == ProblemPaused
}

// ExplainsAge reports whether this kind is one of the alternative reasons why messages are old.
func (k ProblemKind) ExplainsAge() bool {
	return k == ProblemHung || k == ProblemLooping || k == ProblemUnread || k == ProblemBehind || k == ProblemFailing
}

const (
	// loopingAttempts is the number of deliveries from which a message loops. It is twice the default of max-failures.
	loopingAttempts = 20
	// maxHolders limits Problem.Holders.
	maxHolders = 3
)

// Problem is one reason why the senders or the messages of an address wait.
type Problem struct {
	Kind    ProblemKind
	Address string
	// Paused is true if the whole address is paused.
	Topic, Paused bool
	// Fill is set for the problems of senders. Holds is true if they wait instead of being refused.
	Fill  Fill
	Holds bool
	// Holders lists the queue itself, or the subscriptions that keep most of the topic's messages, the largest first.
	// A stall, an expiry or a loss has exactly one: its own.
	Holders []Holder
	// Age is the duration of a stall, in seconds. StallTime is the policy's limit for it, or 0 if it sets none.
	Age, StallTime uint64
	// OwnStallTime is true if a subscription's stall-time differs from its topic's.
	OwnStallTime bool
	// Intended is true if the messages are meant to wait. Only ProblemsOf lists such problems.
	Intended bool
	// Backlog is set for all stalls except ProblemDropping and ProblemPaused.
	Backlog *Backlog
	// For ProblemExpiring, ExpiresIn is the time that is left of Expiry. Both are in seconds.
	ExpiresIn, Expiry uint64
	// For ProblemLosing, Lost and Consumed count the messages that have left in the last 10 to 15 minutes.
	Lost, Consumed uint32
	// Level is the cluster's feature level, on which the cures depend. It is set unless the problem is one of senders.
	Level uint32
	// Consumer is set for ProblemHung and ProblemLooping.
	Consumer *StalledConsumer
	// User and Quota, in bytes, are set for ProblemQuota. Fill.NextBytes is then the size of the refused send.
	User  string
	Quota uint64
}

// Holder is a queue or a subscription, with the messages that it keeps.
type Holder struct {
	// ID and Name are zero for a queue. Name is also empty for a subscription that ends with its consumer.
	ID   uint64
	Name string
	// Depth counts its messages, and Waiting those that are ready for delivery.
	Depth, Waiting uint64
	// Retrying counts the messages that wait for their next attempt, and InFlight those that are held.
	Retrying, InFlight uint64
	OnHold             uint64 // those that wait for an operator
	Consumers          int
	// Paused is true if the subscription itself is paused.
	Durable, Paused bool
}

// StalledConsumer is the consumer that holds a stalled message. Conn and Held are zero for a message that loops, while
// it waits for its next attempt.
type StalledConsumer struct {
	Conn ConnInfo
	// Held counts its unsettled deliveries. The oldest of them has been delivered Attempts times, with so many Failures.
	Held, Attempts, Failures uint32
	// Resumes is true if it keeps its deliveries when it reconnects.
	Resumes bool
	// Fails is true if the returns of its oldest delivery have counted as failures.
	Fails bool
}

// problemFinder examines the state at one moment. now is the wall-clock time in ms.
type problemFinder struct {
	*View
	now      int64
	explains bool // it serves ProblemsOf
}

// Problems lists the problems of all addresses, including stalls of any age. It leaves out default dead-letter
// queues. The problems of one address are adjacent, and a subscription's likeliest cause comes first. now is as for
// Watch.
func (v *View) Problems(now int64) (all []Problem) {
	finder := problemFinder{View: v, now: now}
	for a := range v.addresses.listed {
		if !a.isDLQ {
			all = finder.appendSenderProblems(all, a)
			all = finder.appendStalls(all, a)
		}
	}
	return all
}

// ProblemsOf is like Problems for any one address. It adds the problems of senders at the addresses to which
// wildcards and routes take its messages.
func (v *View) ProblemsOf(name string, now int64) []Problem {
	finder := problemFinder{View: v, now: now, explains: true}
	a := v.addresses.byName[name]
	if a == nil {
		return nil
	}
	all := finder.appendSenderProblems(nil, a)
	for to := range v.addresses.destinations(a) {
		if to != a {
			all = finder.appendSenderProblems(all, to)
		}
	}
	return finder.appendStalls(all, a)
}

// FullAddresses names the addresses for which Problems has a ProblemFull, at less cost.
func (v *View) FullAddresses(now int64) (names []string) {
	finder := problemFinder{View: v, now: now}
	if len(v.policies.list) == 0 {
		return nil
	}
	for a := range v.addresses.listed {
		if !a.isDLQ && finder.isFull(a) {
			names = append(names, a.name)
		}
	}
	return names
}

func (v problemFinder) isFull(a *address) bool { return a.throttled || v.refusing(a) }

func (v problemFinder) appendSenderProblems(all []Problem, a *address) []Problem {
	p := Problem{
		Address: a.name, Topic: a.topic, Paused: a.pause != nil, Fill: v.fillOf(a), Holds: !v.policies.refuses(a, true),
	}
	add := func(kind ProblemKind) {
		p.Kind, p.Holders = kind, holdersOf(a)
		all = append(all, p)
	}
	switch {
	case v.isFull(a):
		add(ProblemFull)
	case p.Fill.high() && !v.policies.evicts(a):
		add(ProblemNearlyFull)
	}
	// In a full cluster nearly all senders wait. Only the large backlogs are worth an operator's time.
	if short := v.survey.result; short.RoomAt(a.name) != command.CapacityOK {
		messages, bytes := v.addresses.usage(a)
		allowed := v.admission.allowance()
		if short.Heaviest == a.name || messages >= allowed.Messages || bytes >= allowed.Bytes {
			add(ProblemHeldBack)
		}
	}
	if last := v.lastRefusal(a); last.payer != nil && last.payer.bytesOverQuota(int64(last.bytes)) != nil {
		p.User, p.Quota = last.payer.name, last.payer.quotas.StoredBytes
		p.Fill = Fill{Bytes: last.payer.bytes + last.payer.preparedBytes, NextBytes: last.bytes}
		add(ProblemQuota)
	}
	return all
}

func holderOf(s *subscription) Holder {
	h := Holder{Waiting: s.waiting(), Retrying: s.retrying.Len(), Consumers: s.attached(), Paused: s.pause != nil}
	h.InFlight, h.OnHold = s.inFlight, s.retries.countOnHold()
	h.Depth = s.depth()
	if s.ofTopic() {
		h.ID = s.id
		h.Name = s.options.Name
		h.Durable = s.options.Durable
	}
	return h
}

// holdersOf leaves out the subscriptions that have less than half as many messages as the largest.
func holdersOf(a *address) (all []Holder) {
	if !a.topic {
		return []Holder{holderOf(a.queue)}
	}
	for _, s := range a.subs {
		if h := holderOf(s); !s.deleting && h.Depth > 0 {
			all = append(all, h)
		}
	}
	slices.SortFunc(all, func(x, y Holder) int { return cmp.Or(cmp.Compare(y.Depth, x.Depth), cmp.Compare(x.ID, y.ID)) })
	n := 0
	for n < min(len(all), maxHolders) && all[n].Depth > all[0].Depth/2 {
		n++
	}
	return slices.Clone(all[:n])
}

package attention

import (
	"fmt"
	"strings"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/input"
)

// This file words the problems of messages: the symptom, its causes, and the cures.

func describeStall(p *state.Problem, program Program) string {
	h := &p.Holders[0]
	source := fmt.Sprintf("%s %q", KindOf(p), p.Address)
	if p.Topic {
		source = subscription(h) + " of " + source
	}
	age := seconds(p.Age)
	switch {
	case p.Kind == state.ProblemOnHold:
		return fmt.Sprintf("%s has %s on hold after a failure; no later message of the same group is delivered",
			source, input.Counted(h.OnHold, "message"))
	case p.Kind == state.ProblemExpiring:
		return fmt.Sprintf("subscription-expiry deletes %s in %v, with its %s",
			source, seconds(p.ExpiresIn), input.Counted(h.Depth, "message"))
	case p.Kind == state.ProblemDropping:
		return fmt.Sprintf("%s has dropped expired messages for %v, and none was consumed", source, age)
	case p.Kind == state.ProblemLosing:
		return fmt.Sprintf("%s has lost %d of its last %s, because their TTL ran out",
			source, p.Lost, input.Counted(uint64(p.Lost)+uint64(p.Consumed), "message"))
	case p.Kind == state.ProblemPaused:
		return fmt.Sprintf("%s is paused, and a message that has arrived since has waited for %v", source, age)
	case p.Kind == state.ProblemHung:
		return fmt.Sprintf("%s has left a delivery unsettled for %d s, and holds %d from %s",
			client(p.Consumer, program), p.Age, p.Consumer.Held, source)
	case p.Kind == state.ProblemLooping && p.Consumer.Held == 0:
		return fmt.Sprintf("a message in %s has been delivered %d times in %v, and waits for its next attempt%s",
			source, p.Consumer.Attempts, age, failuresOf(p.Consumer))
	case p.Kind == state.ProblemLooping:
		return fmt.Sprintf("a message in %s has been delivered %d times in %v, now to %s%s",
			source, p.Consumer.Attempts, age, client(p.Consumer, program), failuresOf(p.Consumer))
	case p.Kind == state.ProblemFailing:
		return fmt.Sprintf("a message in %s has been due for %v and is still being retried, so its group waits", source, age)
	case p.Kind == state.ProblemUnread:
		return fmt.Sprintf("%s is not being read, and its backlog of %d has waited for %v", source, h.Waiting, age)
	}
	return fmt.Sprintf("%s is %v behind, with %s to consume",
		source, age, input.Counted(h.Waiting+h.InFlight+h.Retrying, "message"))
}

// failuresOf returns a clause about the failures of a message that loops, or "" if it has had none.
func failuresOf(c *state.StalledConsumer) string {
	if c.Failures == 0 {
		return ""
	}
	return "; it has had " + input.Counted(uint64(c.Failures), "failure")
}

// causesOf returns the value of [Concern.Causes].
func causesOf(p *state.Problem) (causes []string) {
	b := p.Backlog
	if b == nil {
		return nil
	}
	h := &p.Holders[0]
	var prefix string
	if p.Topic {
		prefix = "in " + subscription(h) + ", "
	}
	add := func(is bool, format string, args ...any) {
		if is {
			causes = append(causes, prefix+fmt.Sprintf(format, args...))
		}
	}
	add(b.LastError != "", "a handler has returned a message with the error %q", b.LastError)
	add(b.Reserved > 0, "%d are reserved for a disconnected client, for up to 60 s", b.Reserved)
	add(b.Prepared > 0, "%d belong to transactions that are prepared or undecided: oncemq tx ls", b.Prepared)
	add(h.Retrying > 0, "%d have failed and wait for a retry; once the cause has gone, you can end their delays%s: %s",
		h.Retrying, AfterUpgrade(p.Level, command.RetryTimes), Command(KindOf(p)+" retry", p.Address))
	if c := b.Hoarder; c != nil {
		add(true, "a busy consumer, on connection %s, holds %d messages and their serial groups; unless it works on them "+
			"all at once, lower its prefetch, so that the other consumers get them", connectionID(c), c.Held)
	}
	add(len(b.Census.Largest) > 0, "%s", describeCensus(b.Census, h.Waiting))
	if h.Waiting == 0 || b.Paused {
		return causes
	}
	add(h.Consumers == 0, "no consumer is attached")
	g := &b.Groups
	add(g.InFlightLimit != 0, "max-in-flight is %d, and %d are in flight, so the others wait", g.InFlightLimit, h.InFlight)
	add(g.MaxRate != 0, "its max-rate is %v, so the waiting messages need at least %v",
		g.MaxRate, timeFor(h.Waiting, g.MaxRate))
	add(g.GroupRate != 0 && !g.AtRateMemory,
		"its group-rate is %v, so a group with more messages waits, while the others go on", g.GroupRate)
	add(g.AtRateMemory, "its group-rate is %v, and so many groups have had a delivery in that time that they fill their "+
		"part of the memory; deliveries go on as those are forgotten", g.GroupRate)
	if g.InFlightLimit != 0 || g.MaxRate != 0 || g.AtRateMemory {
		return causes
	}
	add(h.Consumers > 0 && b.Idle+b.Selective == 0 && b.LastError == "",
		"its consumers have no credit: they are busy, stopped, or too few")
	add(b.Selective > 0 && b.Idle == 0 && !b.Groups.Serial && !b.Groups.Halted && g.GroupRate == 0,
		"the consumers with credit have selectors that match no waiting message")
	add(b.Refused > 0, "%d were settled as undeliverable-here, and only a new consumer gets them", b.Refused)
	add(b.Exclusive && h.Consumers > 0, "it is exclusive, so only one consumer gets messages")
	add(b.Groups.Serial, "a serial group's later messages wait while one is out, waits for its retry, or is on hold")
	add(b.Groups.Halted, "to keep their order, later messages of a group or an exclusive queue wait for a retry")
	add(b.Groups.AtMemoryLimit, "so many groups wait that no further one is started: give the nodes more memory")
	add(b.Groups.Sticky, "consumers are idle, because each group stays with its first consumer; to share the groups%s: %s",
		AfterUpgrade(p.Level, command.SerialGroups), update(p, "groups=serial"))
	return causes
}

// describeCensus names the largest groups, and says how much of the backlog was read for that.
func describeCensus(c state.Census, waiting uint64) string {
	var parts []string
	for _, g := range c.Largest {
		parts = append(parts, fmt.Sprintf("%.200q has %d", g.ID, g.Messages))
	}
	read := fmt.Sprint("all ", c.Read)
	if c.Read < waiting {
		read = fmt.Sprintf("the first %d of %d", c.Read, waiting)
	}
	return fmt.Sprintf("among %s waiting messages, group %s", read, strings.Join(parts, ", "))
}

// timeFor returns how long so many deliveries take at a rate, up to a hundred years. It is 0 if the rate is.
func timeFor(messages uint64, r command.Rate) time.Duration {
	periods := float64(messages) / float64(max(r.Count(), 1))
	return seconds(uint64(min(periods*float64(r.Period())/1000, 100*366*24*3600)))
}

// stallCures takes the stall-time that applies to p.
func stallCures(p *state.Problem, program Program, stallTime time.Duration) []Cure {
	h := &p.Holders[0]
	switch {
	case p.Kind == state.ProblemFailing:
		return []Cure{removeErrors}
	case p.Kind == state.ProblemOnHold:
		return []Cure{{"once the cause of the last errors has gone, retry", Command(KindOf(p)+" retry", p.Address)}}
	case p.Kind == state.ProblemExpiring:
		longer := update(p, "subscription-expiry="+doubledTime(command.SubscriptionExpiry, seconds(p.Expiry)))
		return []Cure{consumeCure(p, h), {"or give its subscriber more time", longer}}
	case p.Kind == state.ProblemDropping, p.Kind == state.ProblemLosing:
		cures := []Cure{consumeCure(p, h), {Text: "check that selectors match all messages, and that the TTL is enough"}}
		return append(cures, relaxCures(p, "or, if nobody needs these messages, stop watching", "0")...)
	case p.Kind == state.ProblemPaused:
		longer := doubledTime(command.StallTime, max(seconds(p.Age), 13*time.Hour))
		return append([]Cure{consumeCure(p, h)}, relaxCures(p, "or, if the pause is meant to last, allow that", longer)...)
	case p.Kind == state.ProblemHung:
		return hungCures(p, program, stallTime)
	case p.Kind == state.ProblemLooping && p.Consumer.Fails:
		return []Cure{{"move messages that keep failing to the dead-letter queue", update(p, "max-failures=10")}}
	case p.Kind == state.ProblemLooping && p.Backlog.LastError == "":
		return []Cure{{Text: "see that program's log: it releases the message, or its own sends are refused"}}
	}
	cures := backlogCures(p)
	switch {
	case seconds(p.Age) < stallTime || p.StallTime != 0 || p.Kind != state.ProblemUnread:
	case p.Backlog.KeepsExpired: // a longer time would declare them live work, and hide later losses
		cures = append(cures, relaxCures(p, "if it only keeps expired messages, stop watching", "0")...)
	default:
		longer := doubledTime(command.StallTime, max(seconds(p.Age), 13*time.Hour))
		cures = append(cures, relaxCures(p, "if the messages are meant to wait, as for a nightly job, allow that", longer)...)
	}
	return append(cures, unsubscribeCures(p)...)
}

// relaxCures offers another stall-time only for a queue or one subscription. A topic's would silence its other
// subscriptions too, and a wildcard's every address that it matches.
func relaxCures(p *state.Problem, text, stallTime string) []Cure {
	if p.Topic && (!mayHavePolicy(p) || command.IsWildcard(p.Address)) {
		return nil
	}
	return []Cure{{text + AfterUpgrade(p.Level, command.StallTimes), updateLimit(p, "stall-time="+stallTime)}}
}

// mayHavePolicy reports whether p is about a subscription that a policy can name.
func mayHavePolicy(p *state.Problem) bool {
	return p.Topic && command.SubscriptionsHavePolicies.In(p.Level) &&
		state.CheckPolicy(p.Address+"::"+SubscriptionOf(p), nil) == nil
}

// updateLimit is like update, but leaves the other subscriptions of a topic alone if it can.
func updateLimit(p *state.Problem, setting string) string {
	if mayHavePolicy(p) {
		return Command("policy update", p.Address+"::"+SubscriptionOf(p), setting)
	}
	return update(p, setting)
}

func doubledRate(r command.Rate) string {
	return command.NewRate(min(2*r.Count(), command.MaxRateCount), r.Period()).String()
}

// doubledTime stays within the limit of a setting.
func doubledTime(s command.Setting, d time.Duration) string {
	text := min(2*d, time.Duration(s.Info().Max)*time.Millisecond).String()
	return strings.Replace(text, "h0m0s", "h", 1)
}

var removeErrors = Cure{Text: "remove the cause of the last errors"}

const raiseRate = "send less, or raise the limit if what the handlers call can take more"

// backlogCures advises more consumers only if they would get messages.
func backlogCures(p *state.Problem) []Cure {
	h, b := &p.Holders[0], p.Backlog
	cures := []Cure{}
	if h.Retrying > 0 || b.LastError != "" {
		cures = append(cures, removeErrors)
	}
	switch {
	case b.Paused, b.Groups.Halted && b.Idle+b.Selective > 0 && b.Groups.MaxRate == 0: // no consumer is missing
	case b.LastError != "" && b.Stopped >= uint64(explainedAfter.Seconds()) && h.Consumers > 0: // nor if all fail
	case b.Groups.InFlightLimit != 0:
		cures = append(cures, Cure{
			"make the handlers faster, or raise the limit if what they call can take more",
			updateLimit(p, fmt.Sprint("max-in-flight=", 2*uint64(b.Groups.InFlightLimit))),
		})
	case b.Groups.MaxRate != 0 && h.Consumers > 0:
		cures = append(cures, Cure{raiseRate, updateLimit(p, "max-rate="+doubledRate(b.Groups.MaxRate))})
	case b.Groups.AtRateMemory:
		cures = append(cures, Cure{Text: "give the nodes more memory, or use max-rate instead of group-rate"})
	case b.Groups.GroupRate != 0 && b.Idle+b.Selective > 0:
		cures = append(cures, Cure{raiseRate, updateLimit(p, "group-rate="+doubledRate(b.Groups.GroupRate))})
	case b.Held > 0 && (b.Exclusive || (h.Waiting > 0 && b.Idle > 0)):
		cures = append(cures, Cure{Text: "make the busy handlers faster, because more consumers would get nothing"})
	case b.Held > 0 && h.Waiting == 0:
		cures = append(cures, Cure{Text: "if the handlers are slow, add consumers and lower their prefetch, " +
			"because a new consumer gets no prefetched message; otherwise check that they acknowledge or commit"})
	case h.Waiting > 0 && b.Idle == 0 && b.Selective > 0:
		cures = append(cures, Cure{Text: "start a consumer whose selector matches"})
	case h.Waiting > 0 && b.Idle == 0 && b.Groups.Serial && b.Held > 0:
		cures = append(cures, Cure{Text: "add more consumers if the backlog has many groups; " +
			"a single group needs a faster handler"})
	case h.Waiting > 0 && b.Idle == 0:
		cures = append(cures, consumeCure(p, h))
	}
	return cures
}

// lazySettings has the protocols whose clients can hold acknowledgements back for ever, and what stops that.
var lazySettings = map[command.Protocol]string{
	command.ProtocolCore:     "add dupsOKBatchSize=0 to its URL",
	command.ProtocolOpenWire: "use AUTO_ACKNOWLEDGE, without optimizeAcknowledge",
}

// hungCures starts with the harmless steps, because the broker cannot tell a hung consumer from a slow or lazy one.
// The others repeat work, so they are offered only after stallTime.
func hungCures(p *state.Problem, program Program, stallTime time.Duration) []Cure {
	cures := backlogCures(p)
	setting, mayBeLazy := lazySettings[p.Consumer.Conn.Protocol]
	if mayBeLazy {
		cures = append(cures, Cure{Text: "with DUPS_OK_ACKNOWLEDGE, it may have handled them and be healthy: " + setting})
	}
	if seconds(p.Age) < stallTime {
		return cures
	}
	cures = append(cures, Cure{Text: "if it hangs, restart the " + client(p.Consumer, program)})
	switch {
	case !p.Consumer.Resumes:
		text := "or return its messages by closing its connection, although it may reconnect and take more"
		cures = append(cures, Cure{text, Command("conn close", connectionID(p.Consumer))})
	case !mayBeLazy: // closing its connection would not help: the client would reconnect, and keep the messages
		text := "or, if no handler needs that long, limit how long any consumer may hold a message"
		cures = append(cures, Cure{text, update(p, "settle-timeout="+stallTime.String())})
	}
	return cures
}

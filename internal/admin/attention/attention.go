// Package attention turns the problems that the state finds into the list of what needs an operator's attention. It
// chooses the stalls that have lasted too long, and gives each problem a sentence and its cures.
package attention

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/input"
)

// ReasonAlarm is the reason of a problem that stands for a node's alarm.
const ReasonAlarm = "alarm"

// Concern is one entry of the list.
type Concern struct {
	// Reason is full, held-back, quota, dropping, losing, on-hold, expiring, hung, looping, unread, behind, failing,
	// paused, nearly-full, schedule, blocked, refused, forgetting or alarm.
	Reason string `json:"reason"`
	// Address is empty for an alarm, and for some refusals. Subscription is the name of the stalled subscription, or of
	// the one that keeps most of a topic's messages.
	Address      string `json:"address"`
	Subscription string `json:"subscription"`
	// Age is how long messages have been stalled or clients refused, in seconds. It is 0 for the other reasons.
	Age uint64 `json:"age_s"`
	// Stopped is how long work has been ready while no message was finished, in seconds. It is absent until that has
	// lasted for stall-time.
	Stopped uint64 `json:"stopped_s,omitempty"`
	// Connection is the ID of the connection that holds a stalled message, or empty.
	Connection string `json:"connection"`
	Text       string `json:"text"`
	// Causes say why the messages of a stall are not consumed yet.
	Causes []string `json:"causes,omitempty"`
	// Cures are alternatives, of which the first deletes least.
	Cures []Cure `json:"cures"`
}

// Cure is a step that lets the work go on.
type Cure struct {
	Text string `json:"text"`
	// Command is a line for a shell, or empty if the step lies outside the broker.
	Command string `json:"command"`
}

// String returns the text, followed by the command.
func (c Cure) String() string {
	if c.Command == "" {
		return c.Text
	}
	return c.Text + ": " + c.Command
}

// urgency orders the list.
var urgency = []state.ProblemKind{
	state.ProblemFull, state.ProblemHeldBack, state.ProblemQuota, state.ProblemDropping, state.ProblemLosing,
	state.ProblemOnHold, state.ProblemExpiring, state.ProblemHung, state.ProblemLooping, state.ProblemUnread,
	state.ProblemBehind, state.ProblemFailing, state.ProblemPaused, state.ProblemNearlyFull,
}

// Select returns the problems that need attention, the most urgent first. A stall must have lasted for its policy's
// stall-time, or else for stallTime. Each queue or subscription keeps only the first reason why its messages are old.
func Select(all []state.Problem, stallTime time.Duration) []state.Problem {
	return choose(all, func(p *state.Problem) time.Duration { return limitOf(p, stallTime) })
}

// SelectEarly is like Select, but already takes a stall after explainedAfter.
func SelectEarly(all []state.Problem, stallTime time.Duration) []state.Problem {
	return choose(all, func(p *state.Problem) time.Duration { return min(explainedAfter, limitOf(p, stallTime)) })
}

// explainedAfter is the age from which the problems of one address include a stall, unless stall-time is shorter.
const explainedAfter = 10 * time.Second

func limitOf(p *state.Problem, stallTime time.Duration) time.Duration {
	return cmp.Or(seconds(p.StallTime), stallTime)
}

// HasStopped reports whether p is a stall in which no work has been finished for the stall-time that applies to it.
func HasStopped(p *state.Problem, stallTime time.Duration) bool {
	return p.Backlog != nil && p.Backlog.Stopped > 0 && seconds(p.Backlog.Stopped) >= limitOf(p, stallTime)
}

func seconds(n uint64) time.Duration { return time.Duration(n) * time.Second }

// reader identifies a queue or a subscription.
type reader struct {
	address      string
	subscription uint64
}

func readerOf(stall *state.Problem) reader { return reader{stall.Address, stall.Holders[0].ID} }

func choose(all []state.Problem, limit func(*state.Problem) time.Duration) []state.Problem {
	var chosen []*state.Problem // a Problem is too large to be moved by the sort
	var last reader
	for i := range all {
		p := &all[i]
		if p.Intended || (p.Kind.IsStall() && seconds(p.Age) < limit(p)) {
			continue
		}
		if p.Kind.ExplainsAge() {
			if readerOf(p) == last {
				continue
			}
			last = readerOf(p)
		}
		chosen = append(chosen, p)
	}
	slices.SortStableFunc(chosen, func(a, b *state.Problem) int {
		return cmp.Or(cmp.Compare(slices.Index(urgency, a.Kind), slices.Index(urgency, b.Kind)),
			cmp.Compare(b.Age, a.Age), strings.Compare(a.Address, b.Address))
	})
	sorted := make([]state.Problem, len(chosen))
	for i, p := range chosen {
		sorted[i] = *p
	}
	return sorted
}

// Program is what a connection's own node knows about its client. Either field may be empty.
type Program struct {
	// Name is what the program calls itself, and Address its host and port.
	Name, Address string
}

// Describe explains a problem. program belongs to p.Consumer. stallTime is as for Select.
// If p.User is empty, the text about a quota gives neither the user nor any size.
func Describe(p *state.Problem, program Program, stallTime time.Duration) Concern {
	shown := Concern{Reason: string(p.Kind), Address: p.Address, Subscription: SubscriptionOf(p), Age: p.Age}
	if p.Consumer != nil && p.Consumer.Held > 0 {
		shown.Connection = connectionID(p.Consumer)
	}
	if p.Kind.IsOfReader() {
		shown.Text, shown.Cures = describeStall(p, program), stallCures(p, program, limitOf(p, stallTime))
		shown.Causes = causesOf(p)
	} else {
		shown.Text, shown.Cures = describeSenders(p)+describeHolders(p), senderCures(p)
	}
	if HasStopped(p, stallTime) {
		shown.Stopped = p.Backlog.Stopped
		shown.Text += fmt.Sprintf("; no work has been finished for %v", seconds(shown.Stopped))
	}
	return shown
}

// SubscriptionOf returns the value of [Concern.Subscription].
func SubscriptionOf(p *state.Problem) string {
	if len(p.Holders) == 0 {
		return ""
	}
	return p.Holders[0].Name
}

func describeSenders(p *state.Problem) string {
	address := fmt.Sprintf("%s %q", KindOf(p), p.Address)
	switch {
	case p.Kind == state.ProblemHeldBack:
		return fmt.Sprintf("the senders to %s wait, because the cluster is short of memory or disk space", address)
	case p.Kind == state.ProblemQuota && p.User == "":
		return fmt.Sprintf("sends to %s are refused, because a user has reached its quota of stored bytes", address)
	case p.Kind == state.ProblemQuota:
		return fmt.Sprintf("sends of user %q to %s are refused, because the user has stored %s and its quota is %s",
			p.User, address, size(p.Fill.Bytes), size(p.Quota))
	case p.Kind == state.ProblemNearlyFull:
		return fmt.Sprintf("%s is nearly full, with %s", address, describeFill(&p.Fill))
	case p.Holds:
		return fmt.Sprintf("%s is full, with %s, so its senders wait", address, describeFill(&p.Fill))
	}
	return fmt.Sprintf("%s is full, with %s, so sends are refused", address, describeFill(&p.Fill))
}

func describeFill(f *state.Fill) string {
	text := fmt.Sprintf("%s of %s", size(f.Bytes), size(f.MaxBytes))
	if f.ManyMessages() || f.MaxBytes == 0 {
		text = fmt.Sprintf("%d of %d messages", f.Messages, f.MaxMessages)
	}
	if f.NextMessages > 1 {
		text += fmt.Sprintf(" and no room for a transaction of %d", f.NextMessages)
	}
	return text
}

// describeHolders names the subscriptions that fill a topic.
func describeHolders(p *state.Problem) (text string) {
	if !p.Topic {
		return ""
	}
	for _, h := range p.Holders {
		text += fmt.Sprintf("; %s keeps %s", subscription(&h), input.Counted(h.Depth, "message"))
		if h.Paused {
			text += " and is paused"
		} else if h.Consumers == 0 {
			text += " and has no consumer"
		}
	}
	return text
}

// client begins with a program's name, because a client ID is often random. The ID tells its instances apart.
func client(c *state.StalledConsumer, program Program) string {
	text := fmt.Sprintf("client %q", cmp.Or(program.Name, c.Conn.ContainerID))
	if program.Address != "" {
		text += " at " + program.Address
	}
	if program.Name != "" && c.Conn.ContainerID != "" {
		text += fmt.Sprintf(" (ID %q)", c.Conn.ContainerID)
	}
	return text
}

func subscription(h *state.Holder) string {
	if h.Name == "" {
		return fmt.Sprintf("the unnamed subscription %x", h.ID)
	}
	return fmt.Sprintf("subscription %q", h.Name)
}

func connectionID(c *state.StalledConsumer) string { return fmt.Sprintf("%x", uint64(c.Conn.Conn)) }

// KindOf returns "queue" or "topic".
func KindOf(p *state.Problem) string {
	if p.Topic {
		return "topic"
	}
	return "queue"
}

// size rounds down to the largest unit of which there are at least ten.
func size(bytes uint64) string {
	unit := uint64(1)
	for bytes/unit >= 10<<10 {
		unit <<= 10
	}
	if unit == 1 {
		return input.Counted(bytes, "byte")
	}
	return input.FormatSize(int64(bytes - bytes%unit))
}

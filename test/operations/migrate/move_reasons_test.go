package migrate

import (
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/migrate"
)

// This file says which differences each kind of line in the report predicts. Keep each as narrow as its text.

var artemisReasons = []reason{
	{"queues do not take turns", func(d difference, n migrate.Note) bool {
		return d.aspect == deliveries && slices.Contains(n.Addresses, d.address())
	}},
	{"clients no longer create a queue", func(d difference, n migrate.Note) bool {
		return d.aspect == deliveries && d.address() == quoted(n)
	}},
	{"NAME is now its own name", func(d difference, _ migrate.Note) bool {
		failed := d.failure().queue
		return failed != d.address() &&
			(d.more() && d.at.queue == "DLQ."+failed || d.fewer() && d.at.queue == "DLQ."+d.address())
	}},
	{"its routing-type kept messages", func(d difference, n migrate.Note) bool {
		return d.more() && d.passes(quoted(n))
	}},
	{"messages of Qpid JMS kept their routing type", func(d difference, n migrate.Note) bool {
		return d.more() && d.sender.Protocol == "amqp" && d.sentToOncemQ() && d.passes(quoted(n))
	}},
	{"max-failures alone now limits their tries", func(d difference, _ migrate.Note) bool {
		return d.aspect == deliveries && (d.failedBy("crash", "amqp") || d.failedBy("crash", "openwire"))
	}},
	{"it takes sends over every protocol", func(d difference, n migrate.Note) bool {
		return d.gains() && d.sentToOncemQ() && d.target() == quoted(n) &&
			strings.Contains(strings.ToLower(d.oldRefusal), "does not exist")
	}},
	{"OpenWire consumers did not get _AMQ_DUPL_ID", func(d difference, _ migrate.Note) bool {
		return d.fewer() && d.letter.DuplicateID != "" && d.sentToOncemQ() && slices.ContainsFunc(d.steps, func(s step) bool {
			return s.Verb == "work" && s.Protocol == "openwire" && !s.DropsID && strings.Contains(d.label+">", s.Mark+">")
		})
	}},
	{"new messages are refused, not dropped silently", func(d difference, n migrate.Note) bool {
		excess := slices.Index(d.sender.Letters, d.letter) >= narrowLimit
		return excess && (d.fewer() || d.aspect == refusals) && d.sentToOncemQ() && d.reaches(d.target(), n.Addresses[0])
	}},
	{"can miss the earlier origin", func(d difference, n migrate.Note) bool {
		return d.aspect == deliveries && d.sender.Verb == "work" && d.sentToOncemQ() &&
			slices.Contains(n.Addresses, d.target())
	}},
	{"a repeat across the move is stored again", func(d difference, _ migrate.Note) bool {
		first, repeats := d.firstUse(d.letter)
		return d.gains() && repeats && first.phase < producersMoved && d.sentToOncemQ()
	}},
	{"a duplicate in a transaction is skipped", func(d difference, _ migrate.Note) bool {
		return d.gains() && d.sender.Transacted && d.sentToOncemQ() &&
			slices.ContainsFunc(d.sender.Letters, func(l letter) bool {
				_, repeats := d.firstUse(l)
				return repeats && (l != d.letter || d.aspect == refusals)
			})
	}},
	{"a message that its consumer sends back is no duplicate", func(d difference, _ migrate.Note) bool {
		return d.gains() && d.sender.Verb == "work" && d.letter.DuplicateID != "" && d.sentToOncemQ()
	}},
	{"does not check a routed message's duplicate ID again", func(d difference, n migrate.Note) bool {
		return d.more() && d.letter.DuplicateID != "" && d.target() != quoted(n) && d.passes(quoted(n))
	}},
	{"a used ID and another body was skipped", keptForItsBody},
	{"dead letters were dropped", keptAsDeadLetter},
	{"STOMP NACK", func(d difference, _ migrate.Note) bool { return d.more() && d.failedBy("fail", "stomp") }},
}

var classicReasons = []reason{
	{"a message that no route takes is not dropped", func(d difference, n migrate.Note) bool {
		return d.more() && d.sentToOncemQ() && slices.Contains(n.Addresses, d.address())
	}},
	{"its route copies, because other destinations need", func(d difference, n migrate.Note) bool {
		return d.more() && d.sentToOncemQ() && d.address() == quoted(n)
	}},
	{"a message that repeats one is skipped", func(d difference, _ migrate.Note) bool {
		_, repeats := d.firstUse(d.letter)
		passedOn := d.sender.Verb == "work" && d.letter.DuplicateID != "" && d.sender.queue != d.target()
		return d.fewer() && (repeats || passedOn) && d.sentToOncemQ()
	}},
	{"is a dead letter if its body differs", keptForItsBody},
	{"dead letters are not dropped", keptAsDeadLetter},
	{"STOMP NACK", func(d difference, _ migrate.Note) bool {
		return d.aspect == deliveries && d.failedBy("fail", "stomp")
	}},
	{"also applies to AMQP and STOMP consumers", func(d difference, _ migrate.Note) bool {
		return d.aspect == deliveries &&
			(d.failedBy("crash", "stomp") || d.failedBy("crash", "amqp") || d.failedBy("fail", "amqp"))
	}},
	{"a higher one is always delivered first", func(d difference, _ migrate.Note) bool {
		return d.aspect == order && d.letter.Priority > 4
	}},
	{"a bridged message starts again", func(d difference, _ migrate.Note) bool {
		s := d.failure()
		return s.phase == beforeMove && s.tries == enoughTries &&
			(d.more() && d.at.queue == s.queue || d.fewer() && d.at.Verb == "left")
	}},
	{"memoryLimit", func(d difference, n migrate.Note) bool {
		return d.gains() && d.letter.Color == "red" && slices.ContainsFunc(n.Addresses, d.passes)
	}},
}

func keptAsDeadLetter(d difference, _ migrate.Note) bool {
	return d.more() && strings.HasPrefix(d.at.queue, "DLQ.") && d.failure().tries > 0
}

// keptForItsBody explains the dead letter of a repeated duplicate ID. A letter's body has its own label.
func keptForItsBody(d difference, _ migrate.Note) bool {
	_, repeats := d.firstUse(d.letter)
	isDead := slices.ContainsFunc(d.dead, func(q queue) bool { return q.name == d.at.queue })
	return d.more() && repeats && d.sentToOncemQ() && (isDead || strings.Contains(d.at.queue, "DLQ"))
}

// quoted returns the first name that the text of a note quotes.
func quoted(n migrate.Note) string { return strings.Split(n.Text, `"`)[1] }

func (d difference) more() bool { return d.aspect == deliveries && len(d.now) > len(d.was) }

func (d difference) fewer() bool { return d.aspect == deliveries && len(d.now) < len(d.was) }

// gains reports whether the message is no longer refused, or is delivered more often.
func (d difference) gains() bool { return d.more() || d.aspect == refusals && len(d.now) == 0 }

func (d difference) sentToOncemQ() bool {
	return d.sender.phase >= producersMoved || d.sender.Verb == "work" && d.sender.phase == consumersMoved
}

// target returns the address to which the message was sent.
func (d difference) target() string { return strings.Split(d.sender.To.Name, "::")[0] }

// address returns the address of the queue that shows the difference. For a dead letter, that is where it failed.
func (d difference) address() string {
	for _, name := range []string{d.at.queue, d.failure().queue} {
		for _, q := range slices.Concat(d.queues, d.narrow) {
			if q.name == name || q.address.Name == name {
				return q.address.Name
			}
		}
	}
	return d.at.queue
}

// passes reports whether an address lies on a way from the sender to the difference.
func (d difference) passes(address string) bool {
	return d.reaches(d.target(), address) && (d.aspect == refusals || d.reaches(address, d.address()))
}

// firstUse returns the first send with the duplicate ID of l, and whether l repeats it.
func (d difference) firstUse(l letter) (step, bool) {
	s, first := d.origin(strings.TrimPrefix(l.DuplicateID, "id-"))
	return s, l.DuplicateID != "" && first.Label != l.Label
}

// failure returns the step that cannot handle the message, or the zero step.
func (d difference) failure() step {
	for _, s := range d.steps {
		if s.From.Selector == "label = '"+d.label+"'" {
			return s
		}
	}
	return step{}
}

// failedBy reports whether the difference is in a queue where such a consumer of OncemQ failed on the message, or among
// the dead letters.
func (d difference) failedBy(verb, protocol string) bool {
	s := d.failure()
	elsewhere := slices.ContainsFunc(d.queues, func(q queue) bool { return q.name == d.at.queue && q.name != s.queue })
	return s.Verb == verb && s.Protocol == protocol && s.phase != beforeMove && !elsewhere
}

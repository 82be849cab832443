package migrate

import (
	"cmp"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// Some differences follow from what a broker does by default, so no element of its files can carry their note.

// behaviour is a difference that concerns all addresses.
type behaviour struct{ name, text string }

// The differences of each broker. Read only.
var (
	artemisBehaviours = []behaviour{
		{"duplicate IDs", "those in the old id-cache-size do not move, so a repeat across the move is stored again"},
		{"duplicate IDs", "a duplicate in a transaction is skipped; with on-duplicate=reject it fails the commit as before"},
		{"duplicate IDs", "a message that its consumer sends back is no duplicate"},
		{"duplicate IDs", "a message with a used ID and another body was skipped; now it is a dead letter"},
		{"duplicate IDs", "where id-cache-size is not set, an address now remembers them for 24 h, as far as memory allows"},
		{"STOMP NACK", "it discarded the message; now the message comes again, until max-failures makes it a dead letter"},
		{"redelivery-delay", "later messages passed a failed one during its delay; now its group or exclusive queue waits"},
	}
	// protocolBehaviours concern the protocols that Artemis has added to those of HornetQ.
	protocolBehaviours = []behaviour{
		{"duplicate IDs", "OpenWire consumers did not get _AMQ_DUPL_ID; now a message that they pass on keeps it, and is " +
			"skipped where another message has brought that ID"},
		{"consumers that crash", "max-failures alone now limits their tries; Artemis did not count every lost AMQP " +
			"connection, and ActiveMQ's client gave up at its maximumRedeliveries"},
	}
	classicBehaviours = []behaviour{
		{"the limit on redeliveries", "ActiveMQ left it to its client; max-failures matches that client's default, but " +
			"also applies to AMQP and STOMP consumers; raise it where maximumRedeliveries is higher"},
		{"STOMP NACK", "it made a dead letter at once; now the message comes again until max-failures"},
		{"STOMP headers", "activemq.priority and activemq.retroactive have no effect, so use a durable subscription; " +
			"activemq.exclusive needs the policy exclusive"},
		{"the limit on redeliveries", "a bridged message starts again with no failed deliveries"},
		{"priorities", "without prioritizedMessages they were ignored; now a higher one is always delivered first"},
		{"AMQP messages", "without transport.transformer=jms, other protocols got their encoded bytes; " +
			"now they get the body"},
		ignoredDuplicateIDs,
	}
	ignoredDuplicateIDs = behaviour{
		"duplicate IDs", "the old broker ignored the property _AMQ_DUPL_ID; now a message that repeats one is skipped, " +
			"or is a dead letter if its body differs",
	}
)

// reportBehaviours writes its notes at the start of a file.
func reportBehaviours(r *report, file string, all ...behaviour) {
	for _, b := range all {
		e := &element{name: b.name + ` on "#"`, file: file, line: 1, address: command.AnyWords}
		r.note(Changed, e, "%s", b.text)
	}
}

// reportDefaults reports the defaults that differ, unless the files override them for all addresses.
func (s *addressSettings) reportDefaults(file string) {
	r, names := s.reader.r, s.reader.names
	if !names.syntax.hornetQ {
		reportBehaviours(r, file, protocolBehaviours...)
	}
	reportBehaviours(r, file, artemisBehaviours...)
	if len(names.bound) > 0 && !names.syntax.hornetQ {
		reportBehaviours(r, file, behaviour{"JMSDestination", "Artemis's client shows only one half of ADDRESS::QUEUE, and " +
			"may show a browser the queue in place of its address"})
	}
	alternatives, _ := s.inherit(names.oldAddresses(anyWord, s.settings)[0].name)
	if alternatives[0]["dead-letter-address"] == nil {
		reportBehaviours(r, file, behaviour{"dead-letter-address", "where none is set, dead letters were dropped; they " +
			"now go to the queue DLQ.NAME"})
	}
	if names.syntax.hornetQ {
		reportBehaviours(r, file, behaviour{"auto-create", "HornetQ refused a missing address; it is now created"})
	} else if cmp.Or(alternatives[0]["auto-delete-queues"], alternatives[0]["auto-delete-jms-queues"]) == nil {
		reportBehaviours(r, file, behaviour{"auto-delete", "where it is not set, an unused address now stays"})
	}
}

// reportDivert reports how the route for a divert differs at its target.
func (rt *router) reportDivert(d divert) {
	rt.r.note(Changed, d.e, "%q does not check a routed message's duplicate ID again; the message keeps its destination, "+
		"and gets no _AMQ_ORIG_ property but the address", d.To)
	if p := safest(rt.settings.policies(d.To)); p.limited() && p[command.WhenFull].number == command.FullHold {
		rt.r.note(Changed, d.e, "BLOCK did not stop a divert, but while %q is full, the senders whose messages go there "+
			"wait or are refused", d.To)
	}
}

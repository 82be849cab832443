package gateway

import (
	"fmt"
	"strings"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/message/jms"
)

// Other brokers give some properties and names a meaning that OncemQ lacks. Taken literally, they would make a program
// miss messages or wait for ever, so this file refuses them in every protocol.

// checkSchedule refuses a message that asks for a schedule which it would not get. A bridged or imported message
// passes, because a broker has already accepted it.
func (p *Producer) checkSchedule(m *Message) *Refusal {
	if m.Step.Number != 0 || p.c.opts.Principal == command.BridgePrincipal {
		return nil
	}
	if err := jms.CheckSchedule(m.Payload, command.RestoreAnnotation, command.NoReturnAnnotation); err != nil {
		return refuse(command.CondNotImplemented, err.Error())
	}
	return nil
}

// statisticsPrefix begins the names on which a plugin of ActiveMQ Classic answers requests. It ignores their case.
const statisticsPrefix = "ActiveMQ.Statistics."

// MissingService returns the refusal for a send to a name on which only another broker answers requests, or nil for any
// other name. It applies if no queue or topic has that name, and a send creates none.
func MissingService(address string) *Refusal {
	switch n := len(statisticsPrefix); {
	case IsManagement(address):
		return NoManagement()
	case len(address) > n && strings.EqualFold(address[:n], statisticsPrefix):
		return refuse(command.CondNotImplemented,
			"OncemQ does not answer the requests of ActiveMQ's statistics plugin: use its metrics or its admin API")
	}
	return nil
}

// explainMissing replaces the state's "not found" with the result of MissingService. Either refusal may be nil.
func explainMissing(r, service *Refusal) *Refusal {
	if r != nil && r.Condition == command.CondNotFound && service != nil {
		return service
	}
	return r
}

// checkForeignSource returns the refusal for a name on which only another broker delivers messages. A consumer gets it
// only if the address does not exist, because a program may have a queue that really has such a name.
func checkForeignSource(s Source) *Refusal {
	var why string
	switch name := s.Address; {
	case s.existing() || command.IsTemporary(name):
		return nil
	case strings.HasPrefix(name, AdvisoryPrefix), name == "activemq.notifications":
		why = "there are no advisories or notifications; subscribe to " + command.EventsPrefix + "#"
	case name == ">", strings.HasSuffix(name, ".>"):
		why = "the wildcard > works only over OpenWire; subscribe to a topic with #"
	case strings.Contains(name, "?consumer."):
		why = "options in a name work only over OpenWire"
	default:
		return checkComposite(name)
	}
	return refuse(command.CondNotImplemented, fmt.Sprintf("%q is not supported: %s", s.Address, why))
}

// checkComposite refuses a name that is clearly a list of destinations. A comma alone can be part of a name.
func checkComposite(name string) *Refusal {
	for _, rest, more := strings.Cut(name, ","); more; _, rest, more = strings.Cut(rest, ",") {
		if _, routing := command.CutPrefix(strings.TrimSpace(rest)); routing != command.AnyRouting {
			return refuse(command.CondNotImplemented,
				fmt.Sprintf("the composite destination %q is not supported: name each part by itself, or use routes", name))
		}
	}
	return nil
}

// VirtualTopicOf returns the topic from which ActiveMQ Classic fills a queue: VirtualTopic.X for
// Consumer.NAME.VirtualTopic.X, and otherwise "". No consumer creates such a queue, because nothing would fill it.
func VirtualTopicOf(queue string) string {
	rest, ok := strings.CutPrefix(queue, "Consumer.")
	_, topic, _ := strings.Cut(rest, ".")
	if !ok || !strings.HasPrefix(topic, "VirtualTopic.") {
		return ""
	}
	return topic
}

func (s Source) virtualTopic() string {
	if s.Routing == command.Multicast {
		return ""
	}
	return VirtualTopicOf(s.Address)
}

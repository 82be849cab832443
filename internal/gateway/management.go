package gateway

import (
	"bytes"
	"cmp"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/message/jms"
)

// Tools for Artemis and HornetQ send requests to a management address. They wait for a reply without a time-out, and do
// not notice a refused send. So the gateway replaces each request with a reply that reports a failure. That reply is
// then the client's own send, under its permissions and quotas, and within its transaction.
//
// Clients cannot create a queue with the name of a management address. One that exists gets all other messages.

// managementAdvice is put into JSON as it is, so it must need no escapes.
const managementAdvice = "OncemQ does not support the management requests of Artemis and HornetQ: " +
	"use its admin API or the oncemq command"

// IsManagement reports whether an address is the management address of Artemis or HornetQ.
func IsManagement(address string) bool {
	return address == "activemq.management" || address == "hornetq.management"
}

// NoManagement is the refusal for a use of a management address that cannot get a reply.
func NoManagement() *Refusal { return refuse(command.CondNotImplemented, managementAdvice) }

// blameManagement makes a forbidden send to a management address count as its transaction's failure. Only the commit
// reports it, so a service could not tell that a caller chose the address, and would wait for ever. r may be nil.
func blameManagement(r *Refusal, to string) *Refusal {
	if r != nil && r.Condition == command.CondUnauthorized && IsManagement(to) {
		return refuse(command.CondNotAllowed, r.Description)
	}
	return r
}

// answerManagement replaces a message to a management address with its reply, if it is a request.
func (c *Conn) answerManagement(m *Message) *Refusal {
	var request jms.Message
	var vendor string
	// A bridge only moves messages, and their reply addresses belong to another broker.
	if m.Step.Number == 0 && request.Read(m.Payload, nil, 0) == nil {
		vendor = managementVendor(&request)
	}
	if vendor == "" {
		return c.access.check(command.PermSend, m.To.name)
	}
	name, routing := command.CutPrefix(cmp.Or(m.ReplyTo, string(request.ReplyTo.Name)))
	if name == "" || IsManagement(name) {
		return NoManagement()
	}
	to, r := c.RouteReply(name)
	if r != nil {
		return refuse(r.Condition, managementAdvice+"; no reply can be sent: "+r.Description)
	}
	to.Routing = routing
	if request.ReplyTo.Kind.IsTopic() {
		to.Routing = command.Multicast
	}
	m.To = to
	m.Disposal = command.Disposal{}
	m.Payload, m.Owned = managementFailure(&request, vendor), true
	return nil
}

// managementVendor returns the prefix of the properties that make m a management request, or "" if it is none.
func managementVendor(m *jms.Message) string {
	for _, vendor := range [...]string{"_AMQ_", "_HQ_"} {
		for _, name := range [...]string{"ResourceName", "OperationName", "Attribute"} {
			if _, ok := m.Properties.Get(vendor + name); ok {
				return vendor
			}
		}
	}
	return ""
}

// managementFailure returns the stored form of the reply to a request.
func managementFailure(request *jms.Message, vendor string) []byte {
	reply := jms.Message{
		Type: jms.BodyText, Body: []byte(`["` + managementAdvice + `"]`), Priority: request.Priority,
		To: request.ReplyTo, CorrelationID: request.CorrelationID, CorrelationBytes: request.CorrelationBytes,
	}
	if len(reply.CorrelationID) == 0 {
		reply.CorrelationID = request.MessageID
		// Artemis gives its own clients their message ID without the prefix.
		if id := bytes.TrimPrefix(request.MessageID, []byte("ID:")); command.IsUUID(string(id)) {
			reply.CorrelationID = id
		}
	}
	reply.Properties.Add([]byte(vendor+"OperationSucceeded"), jms.Bool(false))
	return reply.Append(nil)
}

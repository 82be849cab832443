package frontend

import (
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/protocol/openmq"
	"github.com/oncemq/oncemq/internal/protocol/wire"
)

// output collects the packets for the client.
type output struct {
	wire.Output
	unanswered int // the total weight of the requests that are being worked on
	scratch    openmq.Packet
}

// packet starts a packet, which write completes. Only one can be in progress.
func (o *output) packet(t openmq.Type, number int64) *openmq.Packet {
	o.scratch.Reset(t, number)
	return &o.scratch
}

func (o *output) write() {
	o.AddReply(o.scratch.Append(o.Bytes))
	o.scratch.Body = nil
}

// saturated reports whether the connection must take no further requests for now.
func (o *output) saturated() bool { return o.unanswered >= wire.MaxUnanswered || o.Full() }

// request is a packet that is being worked on. Every request must be answered, even if the client wants no reply and
// nothing is written. Only the first answer counts.
type request struct {
	out    *output
	number int64
	weight int32 // 0 once it is answered
	kind   openmq.Type
	wanted bool
}

func (o *output) accept(p *openmq.Packet) *request {
	o.unanswered++
	return &request{out: o, number: p.Request, weight: 1, kind: p.Type, wanted: p.Flags&openmq.FlagReplyWanted != 0}
}

// weigh makes a request with a large answer count as n requests.
func (r *request) weigh(n int32) {
	r.out.unanswered += int(n - r.weight)
	r.weight = n
}

func (r *request) answered() bool { return r.weight == 0 }

// begin starts the reply. The caller adds to it, and then calls send.
func (r *request) begin(status int32) *openmq.Packet {
	reply := r.out.packet(r.kind.Reply(), r.number)
	reply.Properties.AddInt("JMQStatus", status)
	return reply
}

func (r *request) send() {
	if r.wanted && !r.answered() {
		r.out.write()
	}
	r.weigh(0)
}

func (r *request) ok() {
	r.begin(openmq.StatusOK)
	r.send()
}

// okWith reports success with the ID of what the request has created.
func (r *request) okWith(name string, id int64) {
	r.begin(openmq.StatusOK).Properties.AddLong(name, id)
	r.send()
}

func (r *request) fail(status int32, reason string) {
	r.begin(status).Properties.AddString("JMQReason", reason)
	r.send()
}

// refuse reports a refusal, or success if it is nil.
func (r *request) refuse(no *gateway.Refusal) {
	if no == nil {
		r.ok()
		return
	}
	r.fail(statusOf(r.kind, no.Condition), no.Description)
}

// statusOf chooses the status for which the client throws the fitting exception. Its meaning depends on the request.
// For StatusError, the client throws a JMSException that shows the reason.
func statusOf(kind openmq.Type, condition string) int32 {
	switch condition {
	case command.CondUnauthorized:
		return openmq.StatusForbidden
	case command.CondNotFound, command.CondDeleted:
		return openmq.StatusNotFound
	case command.CondTooLarge:
		return openmq.StatusTooLarge
	case command.CondNotImplemented:
		return openmq.StatusNotImplemented
	case command.CondLocked:
		if kind == openmq.CreateDestination { // a conflict would count as success
			return openmq.StatusForbidden
		}
		return openmq.StatusConflict
	case command.CondLimit:
		if kind.IsMessage() {
			return openmq.StatusFull
		}
	case command.CondInvalid:
		if kind == openmq.SetClientID {
			return openmq.StatusBadRequest
		}
	}
	return openmq.StatusError
}

func refusal(condition, description string) *gateway.Refusal {
	return &gateway.Refusal{Condition: condition, Description: description}
}

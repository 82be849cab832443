package frontend

import "github.com/oncemq/oncemq/internal/protocol/core"

// call is a request that waits for its reply. The zero value stands for a request that wants none.
//
// A channel has one blocking call at a time, and most replies do not say which call they belong to. So a reply is
// dropped once the client has begun a later call: it has stopped waiting, and would take the reply for the later one's.
type call struct {
	s           *session
	correlation int64
	// serial is 0 for an asynchronous send, whose reply has an ID of its own.
	serial uint64
}

// begin registers a call.
func (s *session) begin(correlation int64) call {
	if correlation > 0 {
		return call{s: s, correlation: correlation}
	}
	return call{s, correlation, s.current}
}

// beginIf registers a call without a correlation ID, if the client wants a reply.
func (s *session) beginIf(wanted bool) call {
	if !wanted {
		return call{}
	}
	return s.begin(core.NoCorrelation)
}

func (c call) wanted() bool { return c.s != nil }

func (c call) reply(p core.Packet) {
	if c.wanted() && (c.serial == 0 || c.serial == c.s.latest) {
		c.s.c.write(c.s.channel, p)
	}
}

// finish replies with an exception, or with OK if that is nil.
func (c call) finish(e *core.Exception) {
	if e == nil {
		c.reply(&core.OK{Correlation: c.correlation})
		return
	}
	c.reply(&core.Exception{Code: e.Code, Text: e.Text, Correlation: c.correlation})
}

// awaitsReply reports whether a session's packet has a reply, and with which correlation ID.
func awaitsReply(packet core.Packet, v core.Version) (correlation int64, ok bool) {
	switch p := packet.(type) {
	case *core.Send:
		return p.Correlation, p.WantsReply
	case *core.SendChunk:
		return p.Correlation, p.WantsReply && !p.More
	case *core.Commit:
		// Older clients do not say whether they wait.
		return p.Correlation, p.Correlation != core.NoCorrelation || v < core.VersionCommitCorrelation
	case *core.Ack:
		ok = p.WantsReply
	case *core.Metadata:
		ok = p.WantsReply
	case *core.CreateAddress:
		ok = p.WantsReply
	case *core.CreateQueue:
		ok = p.WantsReply
	case *core.CreateConsumer:
		ok = p.WantsReply
	case *core.XACall:
		ok = p.Op != core.TypeXAFailed
	case *core.QueueQuery, *core.AddressQuery, *core.DeleteQueue, *core.CloseConsumer, *core.Stop, *core.Close,
		*core.Rollback, *core.XARecover, *core.XASetTimeout, *core.XAGetTimeout:
		ok = true
	}
	return core.NoCorrelation, ok
}

// blocks reports whether the client waits for a packet's reply before it makes another call.
func blocks(p core.Packet, v core.Version) bool {
	correlation, ok := awaitsReply(p, v)
	return ok && correlation <= 0
}

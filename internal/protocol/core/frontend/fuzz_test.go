package frontend

import (
	"errors"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/protocol/core"
	"github.com/oncemq/oncemq/internal/testing/gatewaytest"
)

// FuzzBytes gives a session arbitrary input. The adapter must not panic, must write whole frames, and must leave
// nothing behind, which the broker checks at the end.
func FuzzBytes(f *testing.F) {
	codec := core.Codec{Version: core.Newest}
	for op := range byte(32) {
		if p := fuzzPacket(&channel{c: &client{codec: codec}}, op, 1, received{}); p != nil {
			f.Add(op, codec.Append(nil, core.FirstSessionChannel, p))
		}
	}
	f.Fuzz(func(t *testing.T, mode byte, input []byte) {
		r := startRig(t)
		r.fill("q", "1", "2")
		s := r.consumer(fuzzVersion(mode), fuzzMode(mode), "q")
		s.c.out = input
		if err := s.c.exchange(); !errors.Is(err, gatewaytest.ErrClosed) {
			r.ok(err)
		}
	})
}

// FuzzRequests sends valid packets in any order, while the log stalls and time passes. In the end the session must
// still answer, and its close must return all deliveries.
func FuzzRequests(f *testing.F) {
	random := rand.NewChaCha8([32]byte{})
	for range 48 {
		script := make([]byte, 200)
		_, _ = random.Read(script) // never fails
		f.Add(byte(random.Uint64()), script)
	}
	f.Fuzz(func(t *testing.T, mode byte, script []byte) {
		r := startRig(t)
		r.fill("kept", "1", "2", "3")
		s := r.consumer(fuzzVersion(mode), fuzzMode(mode), "kept")
		seen := append(s.received(), received{})
		for script = script[:min(len(script), 400)]; len(script) >= 2; script = script[2:] {
			op, arg := script[0]%32, script[1]
			if p := fuzzPacket(s, op, arg, seen[int(arg)%len(seen)]); p != nil {
				s.post(p)
				continue
			}
			seen = append(seen, s.received()...)
			r.Stall(arg%2 == 1)
			r.Wait(time.Duration(arg%4) * 200 * time.Millisecond)
			if arg == 0xfe {
				r.Operate(&command.QueueDelete{Name: "q"})
			}
		}
		r.Stall(false)
		r.Wait(time.Second)
		s.drain()
		if _, err := ask[*core.QueueInfo](s, &core.QueueQuery{Queue: "kept"}); !errors.Is(err, gatewaytest.ErrClosed) {
			r.ok(errors.Join(err, s.close()))
		}
		manager := r.session(core.Newest, core.CreateSession{XA: true})
		for global := range byte(4) { // a branch outlives its session, and its xid can be both open and prepared
			_, err := ask[*core.XAReply](manager, &core.XACall{Op: core.TypeXARollback, Xid: fuzzXid(global)})
			r.ok(err)
		}
		r.Wait(pollTime)
		if q, _ := r.State().Queue("kept"); q.InFlight > 0 {
			t.Errorf("a closed session holds %d deliveries", q.InFlight)
		}
	})
}

func fuzzXid(n byte) core.Xid { return core.Xid{Global: []byte{n % 2}, Branch: []byte{1}} }

func fuzzVersion(mode byte) core.Version {
	return [...]core.Version{core.Newest, core.VersionHornetQ, core.VersionClientID, core.Newest + 1}[mode>>6]
}

func fuzzMode(mode byte) core.CreateSession {
	return core.CreateSession{
		AutoCommitSends: mode&1 != 0, AutoCommitAcks: mode&2 != 0, XA: mode&4 != 0, PreAck: mode&24 == 24,
		ConfirmationWindow: int32(mode & 32),
	}
}

// fuzzPacket returns a packet of the kind op, or nil for a pause.
func fuzzPacket(s *channel, op, arg byte, m received) core.Packet {
	name := [...]string{"q", "t", "jms.topic.t", "a.sub", "nonDurable.s", "$bad", "t::a.sub", "jms.tempqueue.x"}[arg%8]
	consumer, flag, xid := int64(arg%3), arg&8 != 0, fuzzXid(arg)
	options := core.SendOptions{WantsReply: flag}
	if flag {
		options.Correlation = s.nextCorrelation()
	}
	queue := createQueue([...]string{name, "t"}[arg>>7], name, core.Routing(arg%3)-1)
	queue.Temporary, queue.Shared, queue.WantsReply = arg&16 != 0, arg&32 != 0, flag
	packets := []core.Packet{
		&core.Send{Message: textMessage(name, "x"), SendOptions: options},
		&core.SendLarge{Header: textMessage(name, "").Header},
		&core.SendChunk{Chunk: core.TextBody("x"), More: arg&16 != 0, SendOptions: options},
		&core.CreditRequest{Credits: int32(arg), Address: name}, queue, &core.DeleteQueue{Queue: name},
		&core.CreateAddress{Address: name, Routing: []core.Routing{core.Routing(arg % 2)}, WantsReply: flag},
		&core.QueueQuery{Queue: name}, &core.AddressQuery{Address: name},
		&core.CreateConsumer{Consumer: consumer, Queue: name, Browse: arg&16 != 0, WantsReply: flag},
		&core.CloseConsumer{Consumer: consumer}, &core.ConsumerCredit{Consumer: consumer, Credits: int32(arg) - 1},
		&core.ForceDelivery{Consumer: consumer}, &core.Expired{Consumer: m.consumer, Message: m.id},
		&core.Ack{Consumer: m.consumer, Message: m.id, Individual: arg&16 != 0, WantsReply: flag},
		&core.Start{}, &core.Stop{}, &core.Commit{Correlation: s.nextCorrelation()},
		&core.Commit{Correlation: core.NoCorrelation}, &core.Rollback{LastAsDelivered: flag},
		&core.Metadata{Key: clientIDKey, Value: "a", Unique: arg&16 != 0, WantsReply: flag},
		&core.XACall{Op: core.TypeXAStart, Xid: xid}, &core.XACall{Op: core.TypeXAEnd, Xid: xid},
		&core.XACall{Op: core.TypeXAPrepare, Xid: xid}, &core.XACall{Op: core.TypeXARollback, Xid: xid},
		&core.XACall{Op: core.TypeXACommit, Xid: xid, OnePhase: flag},
	}
	if int(op) >= len(packets) {
		return nil
	}
	return packets[op]
}

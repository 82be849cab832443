package frontend

import (
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// seedFrames returns frames that a client might send after its Open, as a seed corpus.
func seedFrames() [][]byte {
	begin := amqp.NewBegin()
	begin.IncomingWindow, begin.OutgoingWindow = 100, 100
	frame := func(p amqp.Performative, payload []byte) []byte { return amqp.AppendFrame(nil, 0, p, payload) }
	snd := senderAttach("s", "q")
	snd.InitialDeliveryCount = message.Some(uint32(0))
	relay := senderAttach("relay", "")
	relay.Handle, relay.InitialDeliveryCount = 3, message.Some(uint32(0))
	rcv := receiverAttach("r", "q")
	rcv.Handle = 1
	ctl := coordinatorAttach("c")
	ctl.Handle, ctl.InitialDeliveryCount = 2, message.Some(uint32(0))
	transfer := func(handle, id uint32, state amqp.DeliveryState, payload []byte) []byte {
		return frame(&amqp.Transfer{Handle: handle, DeliveryID: message.Some(id), DeliveryTag: []byte{
			byte(id),
		}, State: state}, payload)
	}
	credit := frame(&amqp.Flow{
		IncomingWindow: 100, OutgoingWindow: 100, Handle: message.Some(uint32(1)),
		LinkCredit: message.Some(uint32(9)), Drain: true,
	}, nil)
	id := make([]byte, 24)
	session := append([]byte{}, frame(begin, nil)...)
	session = append(session, frame(snd, nil)...)
	session = append(session, frame(rcv, nil)...)
	session = append(session, frame(ctl, nil)...)
	session = append(session, frame(relay, nil)...)
	session = append(session, credit...)
	work := append([]byte{}, session...)
	work = append(work, transfer(0, 0, nil, text("x"))...)
	work = append(work, transfer(2, 1, nil, controlMessage(nil, &amqp.Declare{}))...)
	work = append(work, transfer(0, 2, inTx(id, nil), text("y"))...)
	work = append(work, frame(&amqp.Disposition{Role: amqp.RoleReceiver, First: 0, Settled: true, State: inTx(id, &amqp.Accepted{})}, nil)...)
	work = append(work, transfer(2, 3, nil, controlMessage(nil, &amqp.Discharge{TxnID: id}))...)
	request := message.AppendProperties(nil, &message.Properties{To: gateway.AddressOutcome, ReplyTo: "q"})
	work = append(work, transfer(3, 4, nil, append(request, text("z")...))...)
	end := append([]byte{}, work...)
	end = append(end, frame(&amqp.Detach{Handle: 1, Closed: true}, nil)...)
	end = append(end, frame(&amqp.End{}, nil)...)
	end = append(end, frame(&amqp.Close{}, nil)...)
	resume := amqp.NewBegin()
	resumable(1, nil)(resume)
	return [][]byte{
		session, work, end, frame(resume, nil), frame(&amqp.Disposition{First: 9, Last: message.Some(uint32(1))}, nil),
	}
}

// FuzzServerConn feeds arbitrary bytes after a client's Open. Neither the frontend nor the state machine may
// panic. A connection that the broker ends must get a Close, and must disappear from the state.
func FuzzServerConn(f *testing.F) {
	for _, b := range seedFrames() {
		f.Add(b, uint8(7))
		f.Add(b, uint8(255))
	}
	f.Fuzz(func(t *testing.T, b []byte, cut uint8) {
		r := newRig(t)
		p := r.connect()
		p.cut = true // bypass the client's engine, and send raw bytes
		hello := amqp.AppendProtoHeader(nil, amqp.ProtoAMQP)
		o := amqp.NewOpen("fuzz")
		resumableClient(1, 1)(o)
		hello = amqp.AppendFrame(hello, 0, o, nil)
		var pending, out []byte
		feed := func(b []byte) {
			pending = append(pending, b...)
			for range 3 {
				n := p.fe.Input(pending, r.now)
				pending = pending[n:]
				p.fe.Flush(r.now)
				r.log.step()
				p.fe.Flush(r.now)
				out = append(out, p.fe.TakeOutput(nil, r.now)...)
				p.fe.Flush(r.now)
			}
		}
		feed(hello)
		for len(b) > 0 {
			n := min(len(b), int(cut)+1)
			feed(b[:n])
			b = b[n:]
		}
		r.now = r.now.Add(3 * time.Second)
		p.fe.Tick(r.now)
		feed(nil)
		if !p.fe.Done() {
			p.fe.Lost(command.EndReset, r.now)
		} else if !endsWithClose(out) {
			t.Fatalf("ended without Close: % x", out)
		}
		for range 3 {
			r.log.step()
		}
		if n := len(r.log.Machine.Connections()); n != 0 {
			t.Fatalf("%d connections stay in the log", n)
		}
	})
}

// endsWithClose reports whether the last frame in out is a Close.
func endsWithClose(out []byte) bool {
	if len(out) < 8 {
		return false
	}
	last := ""
	for out = out[8:]; len(out) > 0; {
		f, n, err := amqp.DecodeFrame(out, amqp.FrameLimits{})
		if err != nil {
			return false
		}
		last, out = amqp.NameOf(f.Body), out[n:]
	}
	return last == "close"
}

package frontend

import (
	"crypto/sha256"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/protocol/openwire"
)

// FuzzCommandsInAnyOrder sends well-formed commands in an order that no client would. The node must answer every
// request, and keep nothing of the connection. Each step takes two bytes: its kind and its argument.
func FuzzCommandsInAnyOrder(f *testing.F) {
	for seed := range 50 {
		var script []byte
		for part := range 8 {
			sum := sha256.Sum256([]byte{byte(seed), byte(part)})
			script = append(script, sum[:]...)
		}
		f.Add(script)
	}
	f.Fuzz(func(t *testing.T, script []byte) {
		x := scripted{peer: newRig(t).dial(), got: []*openwire.Message{{}}}
		for i := 1; i < min(len(script), 1000); i += 2 {
			x.run(int(script[i-1]), int(script[i]))
		}
		x.Stall(false)
		x.SetCapacity(command.CapacityOK)
		x.heartbeat()
		x.Wait(3 * time.Second)
		x.post()
		for _, p := range x.asked {
			if x.open && answerIn(x.inbox, p.Head().CommandID) == noAnswer {
				t.Fatalf("no answer to %+v", p)
			}
		}
	})
}

// scripted is the fuzzer's client.
type scripted struct {
	*peer
	got   []*openwire.Message
	asked []openwire.Command
}

func choose[T any](n int, values ...T) T { return values[n%len(values)] }

func (x *scripted) run(kind, n int) {
	for _, d := range taken[*openwire.MessageDispatch](x.peer) {
		if d.Message != nil {
			x.got = append(x.got, d.Message)
		}
	}
	switch {
	case !x.open || kind < 3:
		x.Stall(false)
		x.reconnect(choose(n, x.token(), "host"))
		x.asked = nil
	case kind < 16:
		x.heartbeat()
		x.SetCapacity(choose(n, command.CapacityOK, command.CapacityOK, command.CapacityLow))
		x.Wait(pollTime)
	default:
		p := x.commandFor(kind, n)
		if n < 128 {
			p.Head().ResponseRequired = true
			x.asked = append(x.asked, p)
		}
		x.Stall(kind >= 192) // the next command then comes before the answer
		x.post(p)
	}
}

func (x *scripted) commandFor(kind, n int) openwire.Command {
	to := choose(n, queue("q"), queue("q"), queue("q"), queue("q,topic://VirtualTopic.T"),
		queue("Consumer.A.VirtualTopic.T"))
	session := openwire.SessionID{Connection: x.info.ID, Value: 1}
	switch kind % 16 {
	case 0, 1, 2:
		m := x.message(to, "m")
		m.Transaction = choose(n, x.tx, openwire.TransactionID{})
		return m
	case 3:
		p := x.consumer(to, int32(n%4))
		p.Browser = n%7 == 0
		return p
	case 4:
		return x.ack(openwire.AckKind(n%7), choose(n, x.got...))
	case 5, 6:
		return x.ack(openwire.AckConsumed, x.got[max(0, len(x.got)-1-n%2):]...)
	case 7:
		return x.begin()
	case 8:
		return x.start(choose(n, "g", "h"))
	case 9:
		return x.op(openwire.TxEnd)
	case 10, 11, 12:
		return x.op(choose(n, openwire.TxPrepare, openwire.TxCommitOnePhase, openwire.TxCommitTwoPhase,
			openwire.TxRollback))
	case 13:
		return &openwire.MessagePull{Consumer: x.consumerID(), Timeout: int64(n%3 - 1)}
	case 14:
		return &openwire.RemoveInfo{Object: choose[openwire.ObjectID](n, x.consumerID(), x.consumerID(), session)}
	}
	return &openwire.SessionInfo{ID: session}
}

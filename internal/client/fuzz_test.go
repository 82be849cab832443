package client

import (
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// FuzzClient checks that no input from the broker makes the client panic, in any of several states.
func FuzzClient(f *testing.F) {
	for stage := range byte(4) {
		f.Add(stage, []byte{0, 0, 0, 8, 2, 0, 0, 0}, []byte("AMQP\x00\x01\x00\x00"))
		x := fuzzed(f, stage)
		in := x.conn.input(x.client.TakeOutput(x.serial, nil, x.now), x.now)
		f.Add(stage, in, in)
		f.Add(stage, in[:len(in)/2], in[len(in)/2:])
	}
	f.Fuzz(func(t *testing.T, stage byte, a, b []byte) {
		x := fuzzed(t, stage)
		for _, p := range [][]byte{a, b} {
			serial, _ := x.client.Socket()
			x.client.TakeOutput(serial, nil, x.now)
			for len(p) > 0 {
				n, wanted := x.client.Input(serial, p, x.now)
				if n < 0 || n > len(p) {
					t.Fatalf("consumed %d of %d", n, len(p))
				}
				p = p[n:]
				if n == 0 || !wanted {
					break
				}
			}
			for ev, ok := x.client.Next(); ok; ev, ok = x.client.Next() {
				_ = ev
			}
			for _, s := range x.client.sessions {
				_, _ = s.Begin()
			}
			x.now = x.now.Add(time.Second)
			x.client.Tick(x.now)
		}
		x.client.Lost(x.client.serial, errCut, x.now)
		x.client.Close(x.now)
		x.client.Abort()
		if !x.client.IsClosed() {
			t.Fatal("not closed after Abort")
		}
	})
}

// fuzzed returns a client in one of four states: just connected, idle, with many operations in flight, or about
// to resume them.
func fuzzed(t testing.TB, stage byte) *txRig {
	stage %= 4
	if stage == 0 {
		x := &txRig{rig: newRig(t)}
		x.move()
		return x
	}
	x := newTxRig(t, false)
	if stage == 1 {
		return x
	}
	x.conn.mute = true
	x.out.Send(data("plain"))
	x.client.StartQuery(&Query{ID: x.s.txID(1)})
	x.run()
	x.work()
	if d := x.in.Take(); d != nil {
		d.Settle(&amqp.Accepted{})
	}
	x.tx.Commit()
	x.client.TakeOutput(x.serial, nil, x.now)
	if stage == 3 {
		x.cut()
		for range 3 {
			x.move()
		}
	}
	return x
}

func (s *Session) txID(n uint64) TxID { return txID(s.id, n) }

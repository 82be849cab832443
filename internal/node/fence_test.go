package node

import (
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/config"
	"github.com/oncemq/oncemq/internal/message/jms"
	"github.com/oncemq/oncemq/internal/protocol/openwire"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// wireSocket is an OpenWire connection that reads only when it is told to.
type wireSocket struct {
	net.Conn
	t     *testing.T
	codec openwire.Codec
}

func (r *running) greetOpenWire(t *testing.T, host string) *wireSocket {
	t.Helper()
	nc, err := net.Dial("tcp", r.server.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = nc.Close() })
	_ = nc.SetDeadline(time.Now().Add(testkit.Patience))
	s := &wireSocket{Conn: nc, t: t, codec: openwire.Codec{Version: openwire.MaxVersion}}
	s.send(&openwire.WireFormatInfo{Version: openwire.MaxVersion, Host: host})
	return s
}

func (s *wireSocket) send(p openwire.Command) {
	s.t.Helper()
	if _, err := s.Write(s.codec.Append(nil, p)); err != nil {
		s.t.Fatal(err)
	}
}

func (s *wireSocket) read(n int64) []byte {
	s.t.Helper()
	b := make([]byte, n)
	if _, err := io.ReadFull(s, b); err != nil {
		s.t.Fatal(err)
	}
	return b
}

func (s *wireSocket) expect(want openwire.Type) openwire.Command {
	s.t.Helper()
	b := s.read(openwire.FrameSize(s.read(4)) - 4)
	p, err := s.codec.Decode(openwire.Frame{Type: openwire.Type(b[0]), Fields: b[1:]})
	if err != nil || p.Type() != want {
		s.t.Fatalf("got %+v (%v), want %v", p, err, want)
	}
	return p
}

func TestTokenCostsALiveConnectionOneCommit(t *testing.T) {
	usualWait := fenceWait
	fenceWait = testkit.Patience // a busy machine must not make the answer late
	t.Cleanup(func() { fenceWait = usualWait })
	const anyPort = "127.0.0.1:0"
	r := open(t, config.Serve{Node: 1, Data: t.TempDir(), PeerListen: anyPort, Peers: map[uint64]string{1: anyPort}})
	r.waitReady(t)
	owner := r.greetOpenWire(t, "host")
	owner.send(&openwire.ConnectionInfo{ID: "ID:c", FaultTolerant: true})
	owner.expect(openwire.TypeWireFormatInfo)
	owner.expect(openwire.TypeBrokerInfo)
	list := owner.expect(openwire.TypeConnectionControl).(*openwire.ConnectionControl).ConnectedBrokers
	token := list[strings.LastIndexByte(list, '=')+1:]
	commit := func(id int32, answer openwire.Type) {
		tx := openwire.TransactionID{Connection: "ID:c", Value: int64(id)}
		owner.send(&openwire.TransactionInfo{Transaction: tx})
		owner.send(&openwire.Message{
			Producer: openwire.ProducerID{Connection: "ID:c", Session: -1}, Transaction: tx,
			Destination: openwire.Destination{Kind: jms.Queue, Name: "q"},
		})
		owner.send(&openwire.TransactionInfo{
			Header: openwire.Header{CommandID: id, ResponseRequired: true}, Transaction: tx, Op: openwire.TxCommitOnePhase,
		})
		owner.expect(answer)
	}
	commit(1, openwire.TypeResponse)

	guessed := token[:len(token)-18] + strings.Repeat("0", 16)
	r.greetOpenWire(t, guessed).expect(openwire.TypeWireFormatInfo)
	commit(2, openwire.TypeResponse)

	if got := r.greetOpenWire(t, token).expect(openwire.TypeResponse).(*openwire.Response); got.CorrelationID != 2 {
		t.Errorf("the early answer is for command %d, want 2", got.CorrelationID)
	}
	commit(3, openwire.TypeExceptionResponse)
	commit(4, openwire.TypeResponse)
}

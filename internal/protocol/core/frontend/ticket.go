package frontend

import (
	"encoding/binary"
	"fmt"
	"math"

	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/protocol/core"
)

// A ticket identifies a client across its connections, for which the protocol has no field.
//
// It is sent as the server's version. A client takes any number above its own version for "at least as new as I am",
// and repeats that number when it creates the session again after a failover. The new node can then end the previous
// connection, and find the outcome of a call that is still waiting: see lateAnswer.
type ticket int32

const firstTicket = 1 << 16

func drawTicket(random func() uint64) ticket {
	return ticket(firstTicket + random()%(math.MaxInt32-firstTicket+1))
}

// ticketIn returns the ticket that a request for a session brings back, or 0.
func ticketIn(p *core.CreateSession) ticket {
	if p.Version < firstTicket {
		return 0
	}
	return ticket(p.Version)
}

func (t ticket) hello() gateway.Hello {
	return gateway.Hello{ClientID: fmt.Sprintf("core-%08x", int32(t)), Nonce: t.nonce(0)}
}

// nonce identifies a session, which keeps its channel across failovers.
func (t ticket) nonce(channel int64) (nonce [16]byte) {
	binary.BigEndian.PutUint32(nonce[:], uint32(t))
	binary.BigEndian.PutUint64(nonce[8:], uint64(channel))
	return nonce
}

package frontend

import (
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/protocol/core"
)

// xaState is a session's part in distributed transactions.
type xaState struct{}

func (s *session) onXA(p core.Packet) {
	s.beginIf(blocks(p, s.c.codec.Version)).finish(unsupported("XA over the core protocol"))
}

// xaWork returns the transaction of the session's active branch, or nil.
func (s *session) xaWork() *gateway.Tx { return nil }

// xaAbort answers a plain rollback in an XA session.
func (s *session) xaAbort() {}

// xaClose is called before the session ends.
func (s *session) xaClose() {}

package frontend

import (
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/protocol/openmq"
)

// xaTable holds a connection's XA transactions.
type xaTable struct{ c *conn }

func (*xaTable) handle(r *request, _ *openmq.Packet) {
	r.fail(openmq.StatusNotImplemented, "XA transactions are not supported")
}

func (*xaTable) find(int64) *gateway.Tx { return nil }

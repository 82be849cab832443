package server

import (
	"errors"
	"time"

	"github.com/oncemq/oncemq/internal/transport/sniff"
	"github.com/oncemq/oncemq/internal/transport/websocket"
)

// upgrade takes the WebSocket handshake, where the listener is for that, before the login and in the same bounds as the
// TLS handshake.
func (c *conn) upgrade() bool {
	if !c.web {
		return true
	}
	_ = c.nc.SetDeadline(time.Now().Add(c.s.cfg.TLSTimeout))
	ws, err := websocket.Accept(c.nc, c.s.cfg.Origins)
	if errors.Is(err, sniff.ErrRefused) {
		return false
	}
	if err != nil {
		c.s.log.Debug("WebSocket handshake failed", "event", "connection.handshake", "peer", c.host, "error", err)
		c.farewell()
		return false
	}
	c.ws, c.nc = ws, ws
	return true
}

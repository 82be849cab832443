package server

import (
	"errors"
	"time"

	"github.com/oncemq/oncemq/internal/transport/sniff"
	"github.com/oncemq/oncemq/internal/transport/websocket"
)

// upgrade performs the WebSocket handshake if the listener is for WebSocket, and returns false if that fails.
// It has the same timeout as the TLS handshake.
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
		c.lingerAndDiscard()
		return false
	}
	c.ws, c.nc = ws, ws
	return true
}

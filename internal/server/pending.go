package server

import "time"

// How long a connection that isn't open keeps its place when others want it: one that has not begun to log in, and one
// that has.
const (
	silentGrace = 250 * time.Millisecond
	slowGrace   = 3 * time.Second
)

// makeRoom says whether a newcomer may wait to be opened. At a bound the oldest that is late goes for it, or those who
// connect and say nothing would keep everybody out. s.mu is held.
func (s *Server) makeRoom(c *conn) bool {
	ownBound := !c.loopback && s.pending[c.host] >= s.cfg.MaxPendingPeer
	if !ownBound && s.waiting.Len() < s.cfg.MaxPending && s.sockets < s.cfg.MaxConnections {
		return true
	}
	for e := s.waiting.Front(); e != nil; e = e.Next() {
		old := e.Value.(*conn)
		age := c.came.Sub(old.came)
		if age < silentGrace {
			break
		}
		if (age >= slowGrace || !old.spoke.Load()) && (!ownBound || old.host == c.host) {
			s.settle(old)
			old.cancel()
			_ = old.socket.Close()
			return true
		}
	}
	return false
}

package peer

import (
	"net"
	"sync"

	"github.com/oncemq/oncemq/internal/transport/origin"
)

const (
	// maxHandshakes limits the accepted connections that are still in their handshake. maxHandshakesPerHost
	// limits those from one address, so that a flood from one machine cannot lock out the other nodes.
	maxHandshakes        = 64
	maxHandshakesPerHost = 16
)

// handshakeLimiter counts the connections that are in their handshake. It is safe for concurrent use.
type handshakeLimiter struct {
	mu    sync.Mutex
	all   int
	hosts map[string]int // by host; loopback is not limited per host; guarded by mu
}

// enter reports whether conn may start its handshake. If so, the caller must call leave afterwards.
func (s *handshakeLimiter) enter(conn net.Conn) (leave func(), ok bool) {
	host, loopback := origin.Of(conn.RemoteAddr())
	if _, tcp := conn.RemoteAddr().(*net.TCPAddr); loopback || !tcp {
		host = ""
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.all >= maxHandshakes || host != "" && s.hosts[host] >= maxHandshakesPerHost {
		return nil, false
	}
	if s.hosts == nil {
		s.hosts = map[string]int{}
	}
	s.all++
	s.hosts[host]++
	return sync.OnceFunc(func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.all--
		if s.hosts[host]--; s.hosts[host] == 0 {
			delete(s.hosts, host)
		}
	}), true
}

package node

import (
	"context"
	"net"
	"os"
	"strconv"
	"time"
)

// notify sends a state to systemd, if it has given the node a socket. See sd_notify(3).
func (o *Options) notify(text string) {
	if o.NotifySocket == "" {
		return
	}
	if c, err := net.Dial("unixgram", o.NotifySocket); err == nil {
		_ = c.SetDeadline(time.Now().Add(time.Second))
		_, _ = c.Write([]byte(text)) // if the write fails, systemd's timeout or watchdog acts
		c.Close()
	}
}

// supervise handles reload signals, and feeds systemd's watchdog while the replica is live, until ctx ends. It
// reports READY without waiting for a quorum, because systemd would otherwise give up on the first of three
// nodes to start.
func (n *Node) supervise(ctx context.Context) {
	n.opts.notify("READY=1")
	var feed <-chan time.Time
	if micros, _ := strconv.ParseInt(os.Getenv("WATCHDOG_USEC"), 10, 48); micros > 0 {
		feed = time.Tick(time.Duration(micros) * time.Microsecond / 4)
	}
	asked, reloaded := n.opts.Reload, make(chan struct{}, 1)
	for {
		select {
		case <-asked:
			// A file may be a pipe that blocks, which must neither starve the watchdog nor hold up a shutdown.
			asked = nil
			go func() {
				_, _ = n.opts.process.Reload() // Reload logs its error
				reloaded <- struct{}{}
			}()
		case <-reloaded:
			asked = n.opts.Reload
		case <-feed:
			if n.replica.Live() == nil {
				n.opts.notify("WATCHDOG=1")
			}
		case <-ctx.Done():
			return
		}
	}
}

package node

import (
	"context"
	"net"
	"os"
	"strconv"
	"time"
)

// notify tells systemd, where it asks for that (sd_notify(3)).
func (n *Node) notify(text string) {
	if n.opts.NotifySocket == "" {
		return
	}
	if c, err := net.Dial("unixgram", n.opts.NotifySocket); err == nil {
		_ = c.SetDeadline(time.Now().Add(time.Second))
		_, _ = c.Write([]byte(text)) // its watchdog finds out
		c.Close()
	}
}

// supervised reloads when it is asked to, and feeds the watchdog while the node lives, until ctx ends. It is "ready" without a majority: the first of three to
// be started would else be given up.
func (n *Node) supervised(ctx context.Context) {
	n.notify("READY=1")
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
				_, _ = n.opts.process.Reload() // it logs
				reloaded <- struct{}{}
			}()
		case <-reloaded:
			asked = n.opts.Reload
		case <-feed:
			if n.replica.Live() == nil {
				n.notify("WATCHDOG=1")
			}
		case <-ctx.Done():
			return
		}
	}
}

package distance

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/internal/transport/faultproxy"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// An operation has one round trip if the node completes it while the client hears nothing, and the client then returns
// while the node hears nothing.
func TestOurClientsNeedOneRoundTrip(t *testing.T) {
	c := cluster.Start(t, 1).WithClientProxies()
	for _, name := range []string{"Go", "Python"} {
		for _, operation := range []string{send, transaction, worker} {
			t.Run(name+"/"+operation, func(t *testing.T) {
				queue := filledQueue(t, c)
				next := rows[name](t, c.Nodes[0].Proxy.Addr, operation, queue)
				next() // opens the links
				passOneRoundTrip(t, c.Nodes[0], operation, queue, next)
			})
		}
	}
}

// passOneRoundTrip calls next, and lets only its requests and then only the answers pass.
func passOneRoundTrip(t *testing.T, node *cluster.Node, operation, queue string, next func()) {
	before, _, err := node.Queue(t.Context(), "out")
	check(err)
	complete := func() bool {
		out, _, err := node.Queue(t.Context(), "out")
		if err != nil || out.Depth == before.Depth {
			return false
		}
		in, _, err := node.Queue(t.Context(), queue)
		return err == nil && (operation != worker || in.InFlight == 1) // the worker has asked for its next message
	}

	running, returned := context.WithTimeout(t.Context(), testkit.Patience)
	var proxying sync.WaitGroup
	defer proxying.Wait()
	defer returned()
	node.Proxy.Set(faultproxy.ToClient, faultproxy.Conditions{Stall: true})
	proxying.Go(func() {
		defer node.Proxy.SetBoth(faultproxy.Conditions{})
		for poll := time.Tick(5 * time.Millisecond); !complete(); <-poll {
			if running.Err() != nil {
				t.Error("the client needs an answer before the node has the whole operation")
				return
			}
		}
		node.Proxy.Set(faultproxy.ToServer, faultproxy.Conditions{Stall: true})
		node.Proxy.Set(faultproxy.ToClient, faultproxy.Conditions{})
		<-running.Done()
		if running.Err() == context.DeadlineExceeded {
			t.Error("the client needs another round trip after the node has completed the operation")
		}
	})
	next()
}

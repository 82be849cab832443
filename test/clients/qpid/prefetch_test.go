package qpid

import (
	"slices"
	"strconv"
	"strings"
	"testing"
)

// TestPlainQpidJMSCommitsEachMessageOnce receives, loses the connection, receives again and commits. Plain Qpid JMS
// then releases its prefetch but still hands it to the application, unless the broker steps in.
func TestPlainQpidJMSCommitsEachMessageOnce(t *testing.T) {
	t.Parallel()
	const messages = 30
	var all []string
	for n := range messages {
		all = append(all, strconv.Itoa(n+1))
	}
	broker := startCluster(t)
	interrupted := func(t *testing.T, queue string, options ...string) *remote {
		r := connected(t, proxyURI(broker, broker.Nodes[0], options...))
		r.do("tx", "session", "transacted")
		r.do("tx", "fill", queue, messages)
		r.receives("tx", queue, "1", false)
		broker.Nodes[0].Proxy.Cut()
		r.await("restored", 1)
		r.receives("tx", queue, "1", true)
		return r
	}
	for name, options := range map[string][]string{"default": nil, "full": {"jms.prefetchPolicy.all=10"}} {
		t.Run(name+" prefetch", func(t *testing.T) {
			r := interrupted(t, name, options...)
			r.start("tx", "commit").rolledBack()
			if got := r.do("tx", "drain", name); !slices.Equal(got, all) {
				t.Errorf("%d commits for %d messages: %v", len(got), messages, got)
			}
			r.closeIntact()
		})
	}
	t.Run("beside another transaction", func(t *testing.T) {
		r := interrupted(t, "beside")
		r.do("other", "session", "transacted")
		r.do("other", "send", "other", "unharmed")
		r.start("tx", "commit").rolledBack()
		r.await("closed consumer", 1)
		if got := r.start("tx", "receive", "beside", emptyReceiveMillis).wait(); !strings.Contains(got.message, "closed") {
			t.Errorf("got %q %q, want a closed consumer", got.words, got.message)
		}
		r.do("other", "commit")
		if got := r.do("other", "drain", "beside"); !slices.Equal(got, all) {
			t.Errorf("a new consumer got %v", got)
		}
		r.do("main", "close")
	})
}

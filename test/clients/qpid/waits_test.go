package qpid

import (
	"fmt"
	"testing"

	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
	"github.com/oncemq/oncemq/test/harness/jms"
)

func TestSpringListenerMayWorkForOverAMinute(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	const seconds = 65
	broker := cluster.Start(t, 1)
	r := layered(t, jms.FailoverURI(broker)+"?"+longIdleTimeout)
	r.do("plain", "session", "auto")
	r.do("plain", "send", "jobs", "slow")
	listener := r.start("listener", "spring-listen", "jobs", seconds)
	for second := range seconds {
		r.await("spring", second+1)
	}
	listener.ok()
	broker.Nodes[0].AwaitDepth("jobs", 0)
	r.closeIntact()
}

func TestOperatorCanStillLimitAHandler(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	for _, flag := range []string{"--tx-idle-timeout", "--tx-timeout"} {
		t.Run(flag, func(t *testing.T) {
			broker := cluster.StartWith(t, localcluster.Config{Dir: t.TempDir(), Nodes: 1, Flags: []string{flag, "200ms"}})
			cluster.CLI(t, broker.Nodes[0].Admin, "", "policy", "set", "jobs", "max-failures=1")
			r := layered(t, jms.FailoverURI(broker)+"?"+longIdleTimeout)
			r.do("plain", "session", "auto")
			r.do("plain", "send", "jobs", "slow")
			r.do("tx", "session", "transacted")
			r.receives("tx", "jobs", "slow", false)
			broker.Nodes[0].AwaitDepth("jobs", 0)
			r.start("tx", "commit").rolledBack()
			r.closeIntact()
		})
	}
}

// TestEachWaitInAnOutageCanBeLimited uses the options that docs/reference/clients.md gives.
func TestEachWaitInAnOutageCanBeLimited(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	broker := cluster.Start(t, 1).WithClientProxies()
	node := broker.Nodes[0]
	uri := proxyURI(broker, node, longIdleTimeout, "failover.startupMaxReconnectAttempts=3",
		"jms.sendTimeout=15000", "jms.requestTimeout=15000", "jms.outcomeTimeout=15000", "jms.receiveLocalOnly=true")
	r := layered(t, uri)
	r.do("sender", "session", "auto")
	r.do("sender", "send", "out", "first")
	r.do("receiver", "session", "auto")
	r.receivesNothing("receiver", "in")
	r.do("tx", "session", "transacted")
	r.do("tx", "fill", "out", 1)
	r.do("tx", "send", "out", "open")
	givesUp := layered(t, proxyURI(broker, node, longIdleTimeout, "failover.maxReconnectAttempts=3",
		"jms.prefetchPolicy.all=0"))
	givesUp.do("receiver", "session", "auto")
	givesUp.receivesNothing("receiver", "in")
	pull := givesUp.start("receiver", "receive", "in", 2*waitTimeout.Milliseconds())

	node.Proxy.Refuse(true)
	r.await("interrupted", 1)
	for class, c := range map[string]*call{
		"JmsSendTimedOutException":           r.start("sender", "send", "out", "second"),
		"JmsOperationTimedOutException":      r.start("new", "session", "auto"),
		"TransactionOutcomeUnknownException": r.start("tx", "commit"),
	} {
		c.throws(class)
	}
	for _, c := range []*call{pull, r.start("template", "spring-send", uri, "out")} {
		if c.wait().class == "" {
			t.Errorf("%s: no exception", c.line)
		}
	}
	r.receivesNothing("receiver", "in")
	r.closeIntact()
	givesUp.do("main", "close")
}

func TestConnectionsBeyondTheUsersLimitTakeTurns(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	const password = "correct-horse-battery"
	// Ten SCRAM logins at once could take a busy machine longer than the node allows.
	broker := cluster.StartWith(t, localcluster.Config{Dir: t.TempDir(), Nodes: 1, Flags: []string{"--sasl-plain"}})
	node := broker.Nodes[0]
	cluster.CLI(t, node.Admin, password+"\n", "user", "add", "shop", "--role", "client", "--password-file", "-")
	cluster.CLI(t, node.Admin, "", "limit", "set", "shop", "connections=2")
	uri := jms.FailoverURI(broker) + "?" + longIdleTimeout + "&failover.nested.amqp.saslMechanisms=PLAIN" +
		"&jms.username=shop&jms.password=" + password
	r := newRemote(t)
	sends := make([]*call, 10)
	for i := range sends {
		sends[i] = r.start(fmt.Sprint("thread", i), "spring-send", uri, "out")
	}
	for _, send := range sends {
		send.ok()
	}
	node.AwaitDepth("out", len(sends))
}

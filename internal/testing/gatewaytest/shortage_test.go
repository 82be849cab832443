package gatewaytest

import (
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// An application server receives over one connection, and sends over another that joins the branch.
func TestXAWorkerWithTwoConnectionsCommitsInAFullCluster(t *testing.T) {
	n := newXANode(t)
	receiver, sender := n.direct(), n.direct()
	receiver.consume(1)
	n.deliver(n.log.Report(command.CapacityFull, 1))
	first := receiver.start("g")
	receiver.acknowledge(first)
	second := sender.join("g")
	sender.send(second, "out")
	second.End(false)
	first.End(false)
	receiver.call(xaPrepare, "g", xaOK)
	receiver.call(xaCommit, "g", xaOK)
	n.depth("in", 0)
	n.depth("out", 1)

	sender.send(sender.start("alone"), "out")
	if sender.rejected != 1 {
		t.Error("a branch that consumes nothing could send")
	}
}

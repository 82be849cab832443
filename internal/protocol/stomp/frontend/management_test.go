package frontend

import (
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/testing/gatewaytest"
)

const toManagement, asksBroker = "destination:activemq.management", "_AMQ_ResourceName:broker"

var managementReply = `["` + gateway.NoManagement().Description + `"]`

func TestManagementRequestGetsAFailure(t *testing.T) {
	for vendor, address := range map[string]string{"_AMQ_": "activemq.management", "_HQ_": "hornetq.management"} {
		u := connect(t, gatewaytest.NewBroker(t, adapter))
		for header, want := range map[string]string{
			"correlation-id:c":     "c",
			"amqp-message-id:ID:m": "ID:m",
			"amqp-message-id:ID:3d9d0273-81a4-4578-b0cc-0871f5720af2": "3d9d0273-81a4-4578-b0cc-0871f5720af2",
		} {
			u.ok("SEND", "destination:jms.queue."+address, vendor+"ResourceName:broker", "reply-to:/temp-queue/r", header)
			reply := u.expect(managementReply)[0]
			if reply.Get(vendor+"OperationSucceeded") != "false" || reply.Get("correlation-id") != want {
				t.Errorf("%s, %s: got %q", address, header, reply.Headers)
			}
		}
	}
}

func TestManagementReplyBelongsToTheTransaction(t *testing.T) {
	u := connect(t, gatewaytest.NewBroker(t, adapter))
	for end, want := range map[string]string{"ABORT": "", "COMMIT": managementReply} {
		u.ok("BEGIN", "transaction:t")
		u.ok("SEND", toManagement, asksBroker, "reply-to:/temp-queue/r", "transaction:t")
		u.ok(end, "transaction:t")
		u.expect(want)
	}
}

func TestManagementAddressRefusesWhatItCannotAnswer(t *testing.T) {
	b := gatewaytest.NewBroker(t, adapter)
	connect(t, b).refused("admin API", "SEND", toManagement, asksBroker)
	connect(t, b).refused("admin API", "SEND", toManagement, asksBroker, "reply-to:activemq.management")
	connect(t, b).refused("admin API", "SEND", toManagement)
	connect(t, b).refused("no queue", "SUBSCRIBE", toManagement)
	u := connect(t, b)
	u.ok("BEGIN", "transaction:t")
	u.refused("admin API", "SEND", toManagement, "transaction:t")
	if queues := b.State().Queues(); len(queues) > 0 {
		t.Errorf("created %+v", queues)
	}
}

func TestManagementReplyNeedsThePermissionsOfASend(t *testing.T) {
	b := gatewaytest.NewBroker(t, adapter)
	for _, name := range []string{"mine.replies", "theirs"} {
		b.Operate(&command.QueueCreate{Name: name})
	}
	b.Grant("ann", command.Grant{Pattern: "mine.#", Perms: command.PermSend})
	connectAs(t, b, "ann").refused("lacks the send permission", "SEND", toManagement, asksBroker, "reply-to:theirs")
	connectAs(t, b, "ann").refused("no queue", "SEND", toManagement, asksBroker, "reply-to:mine.new")
	connectAs(t, b, "ann").ok("SEND", toManagement, asksBroker, "reply-to:mine.replies")
	b.Depth("theirs", 0)
	b.Depth("mine.replies", 1)
}

func TestQueueNamedLikeTheManagementAddressKeepsWorking(t *testing.T) {
	b := gatewaytest.NewBroker(t, adapter)
	b.Operate(&command.QueueCreate{Name: "activemq.management"})
	b.Grant("ann", command.Grant{Pattern: "mine", Perms: command.PermSend})
	connectAs(t, b, "ann").refused("lacks the send permission", "SEND", toManagement, "=denied")
	u := connect(t, b)
	u.ok("SEND", toManagement, "reply-to:/temp-queue/r", "=order")
	u.ok("SEND", toManagement, "reply-to:/temp-queue/r", asksBroker)
	u.expect(managementReply)
	u.ok("SUBSCRIBE", toManagement)
	u.expect("order")
}

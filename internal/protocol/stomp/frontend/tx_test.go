package frontend

import (
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/protocol/stomp"
	"github.com/oncemq/oncemq/internal/testing/gatewaytest"
)

// worker returns a client that holds the messages 1, 2 and 3 of the queue in, and has begun the transactions a and b.
func worker(t *testing.T, mode string) (*gatewaytest.Broker, user, []*stomp.Frame) {
	b := gatewaytest.NewBroker(t, adapter)
	u := connect(t, b)
	u.fill("in", "1", "2", "3")
	u.ok("SUBSCRIBE", "id:1", "destination:in", "ack:"+mode)
	u.ok("BEGIN", "transaction:a")
	u.ok("BEGIN", "transaction:b")
	return b, u, u.expect("1 2 3")
}

func (u user) outcome(name string) string {
	u.t.Helper()
	return u.ok("SEND", "destination:$oncemq.outcome", "oncemq-tx:"+name).Get("oncemq-outcome")
}

func TestCumulativeAckLeavesMessagesToTheTransactionThatNamesThem(t *testing.T) {
	for _, order := range [][2]int{{0, 1}, {1, 0}} {
		b, u, m := worker(t, "client")
		acks := [][]string{{id(m[0]), "transaction:a"}, {id(m[2]), "transaction:b"}}
		u.ok("ACK", acks[order[0]]...)
		u.ok("ACK", acks[order[1]]...)
		u.ok("COMMIT", "transaction:b")
		b.Depth("in", 1)
		u.ok("ABORT", "transaction:a")
		u.expect("1*")
	}
}

func TestCumulativeAckNeverConsumesTheMessageOfASlowerHandler(t *testing.T) {
	b, u, m := worker(t, "client")
	u.ok("ACK", id(m[1]), "transaction:b")
	u.refused("use ack:client-individual", "COMMIT", "transaction:b")
	b.Depth("in", 3)
}

func TestCoveredMessagesShareTheFateOfTheirTransaction(t *testing.T) {
	b, u, m := worker(t, "client")
	u.ok("ACK", id(m[1]), "transaction:a")
	u.ok("ABORT", "transaction:a")
	u.ok("NACK", id(m[1])) // as RabbitMQ's users do
	u.ok("ACK", id(u.expect("1* 2*")[0]), "transaction:b")
	u.ok("UNSUBSCRIBE", "id:1")
	u.ok("COMMIT", "transaction:b")
	b.Depth("in", 1)
}

func TestTransactionCannotCommitWithoutItsAck(t *testing.T) {
	for name, spoil := range map[string]func(*gatewaytest.Broker, user, *stomp.Frame) user{
		"acknowledged before": func(_ *gatewaytest.Broker, u user, m *stomp.Frame) user {
			u.ok("ACK", id(m), "transaction:b")
			return u
		},
		"from the last connection": func(b *gatewaytest.Broker, u user, _ *stomp.Frame) user {
			u.wire.Cut()
			u = connect(t, b)
			u.ok("SUBSCRIBE", "id:1", "destination:in", "ack:client-individual")
			u.ok("BEGIN", "transaction:a")
			return u
		},
	} {
		b, u, m := worker(t, "client-individual")
		u = spoil(b, u, m[0])
		u.tell(frame("SEND", "destination:out", "transaction:a"), frame("ACK", id(m[0]), "transaction:a", "receipt:ack"),
			frame("COMMIT", "transaction:a", "receipt:commit"))
		if got := summary(u.answers); got != "ERROR ack" {
			t.Errorf("%s: got %s", name, got)
		}
		b.Depth("in", 3)
		b.Depth("out", 0)
	}
}

func TestMessageThatAlwaysCausesAnErrorBecomesADeadLetter(t *testing.T) {
	b := gatewaytest.NewBroker(t, adapter)
	b.Operate(&command.PolicyPut{Pattern: "in", Values: []command.PolicyValue{{Setting: command.MaxFailures, Number: 10}}})
	connect(t, b).fill("in", "1")
	for range 10 {
		u := connect(t, b)
		u.ok("SUBSCRIBE", "id:1", "destination:in", "ack:client")
		u.refused("priority", "SEND", "destination:out", "priority:x")
	}
	b.Depth("DLQ.in", 1)
}

func TestOutcomesAreFinalAndNeverGuessed(t *testing.T) {
	b, u, m := worker(t, "client-individual")
	other := connect(t, b)
	u.ok("ACK", id(m[0]), "transaction:a")
	u.ok("COMMIT", "transaction:a", "oncemq-tx:"+u.token+"/1")
	for name, want := range map[string]string{
		u.token + "/1": "committed", u.token + "/2": "rolled-back", "0123456789abcdef0123456789abcdef/1": "expired",
	} {
		if got := other.outcome(name); got != want {
			t.Errorf("%s is %s, want %s", name, got, want)
		}
	}
	u.ok("ACK", id(m[1]), "transaction:b")
	late := u.refused("asked for before the commit", "COMMIT", "transaction:b", "oncemq-tx:"+u.token+"/2")
	if got := late.Get("oncemq-outcome"); got != "rolled-back" {
		t.Errorf("the late commit is %q", got)
	}
	b.Depth("in", 2)
}

func TestConnectAndDisconnectCloseTokensFromLevel6(t *testing.T) {
	for level, want := range map[uint32]string{command.Level5: "rolled-back", command.Level6: "expired"} {
		b := gatewaytest.NewBrokerAt(t, adapter, command.ProtocolSTOMP, level)
		first, second, kept := connect(t, b), connect(t, b), connect(t, b)
		third := connect(t, b, "oncemq-close-tokens:"+first.token+","+second.token)
		third.ok("DISCONNECT", "oncemq-close-tokens:"+third.token)
		kept.ok("DISCONNECT")
		asker := connect(t, b)
		for token, want := range map[string]string{
			first.token: want, second.token: want, third.token: want, kept.token: "rolled-back",
		} {
			if got := asker.outcome(token + "/1"); got != want {
				t.Errorf("level %d: %s/1 is %s, want %s", level, token, got, want)
			}
		}
		asker.refused("separated by commas", "DISCONNECT", "oncemq-close-tokens:true")
	}
}

func TestCommitWithABadNameIsRolledBack(t *testing.T) {
	for name, want := range map[string]string{
		"order-7": "not a transaction's name", "0123456789abcdef0123456789abcdef/1": "token is unknown",
	} {
		b, u, m := worker(t, "client")
		u.ok("ACK", id(m[0]), "transaction:a")
		u.refused(want, "COMMIT", "transaction:a", "oncemq-tx:"+name)
		b.Depth("in", 3)
	}
}

func TestIdleClientIsToldToReconnectBeforeItsTokenEnds(t *testing.T) {
	b := gatewaytest.NewBroker(t, adapter)
	u := connect(t, b)
	b.Skip(tokenLife)
	b.Wait(time.Second)
	u.tell()
	if !u.closed || summary(u.answers) != "ERROR " {
		t.Errorf("got %s", summary(u.answers))
	}
}

func TestMessageThatIsSentBackWithItsHeadersIsNoDuplicate(t *testing.T) {
	b := gatewaytest.NewBroker(t, adapter)
	u := connect(t, b)
	u.ok("SUBSCRIBE", "id:1", "destination:/queue/in", "ack:client-individual")
	u.ok("SEND", "destination:in", "_AMQ_DUPL_ID:x")
	m := u.take()[0]
	source := "_ONCEMQ_VIA:" + m.Get("_ONCEMQ_VIA")
	for _, to := range []string{"in", "out", "out"} {
		u.ok("SEND", "destination:"+to, "_AMQ_DUPL_ID:x", source)
	}
	u.ok("SEND", "destination:in", "_AMQ_DUPL_ID:x") // the first sender repeats its send
	u.ok("ACK", id(m))
	b.Depth("in", 1)
	b.Depth("out", 1)
}

func TestAckBeforeASendToAForbiddenOrMissingAddressCountsNoFailure(t *testing.T) {
	for to, left := range map[string]uint64{"forbidden": 1, "in.missing": 1, "/bad/name": 0} {
		b := gatewaytest.NewBroker(t, adapter)
		b.Operate(&command.PolicyPut{Pattern: "in", Values: []command.PolicyValue{{Setting: command.MaxFailures, Number: 1}}})
		connect(t, b).fill("in", "1")
		b.Grant("ann", command.Grant{Pattern: "in.#", Perms: command.PermSend | command.PermConsume})
		u := connectAs(t, b, "ann")
		u.ok("SUBSCRIBE", "id:1", "destination:in", "ack:client-individual")
		u.ok("BEGIN", "transaction:a")
		u.ok("ACK", id(u.expect("1")[0]), "transaction:a")
		u.tell(frame("SEND", "destination:"+to, "transaction:a"), frame("COMMIT", "transaction:a"))
		if !u.closed {
			t.Fatalf("the send to %s was not refused", to)
		}
		b.Wait(time.Second)
		b.Depth("in", left)
	}
}

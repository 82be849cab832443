package amqp

import (
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	msgcodec "github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// policy sets a queue's policy through the admin API.
func policy(t *testing.T, queue string, settings adminapi.Settings) {
	t.Helper()
	path := "/api/v1/policies/" + url.PathEscape(queue)
	if err := adminapi.Call(t.Context(), adminAddress, http.MethodPut, path, settings, nil); err != nil {
		t.Fatal(err)
	}
}

// A full queue refuses a send with resource-limit-exceeded, which JMS reports as ResourceAllocationException. A
// transaction that sends to it cannot commit.
//
// Row 59.
func TestFullQueueRefusesSends(t *testing.T) {
	q := queueName(t)
	policy(t, q, adminapi.Settings{"max-messages": 1})
	p := open(t)
	s := p.begin()
	l := s.sender(q)
	l.want(l.send(text("1")), &amqp.Accepted{})
	l.wantRejected(l.send(text("2")), amqp.ErrCondResourceLimitExceeded)
	k := s.coordinator()
	tx := k.declare()
	l.post(tx, "3")
	k.wantRejected(k.sendDischarge(tx, false), amqp.ErrCondTransactionRollback)
	wantQueue(t, q, "1")
	l.want(l.send(text("4")), &amqp.Accepted{})
	p.close()
}

// Row 59.
func TestFullQueueWithHoldPolicyWithholdsCredit(t *testing.T) {
	q := queueName(t)
	policy(t, q, adminapi.Settings{"max-messages": 3, "when-full": "hold"})
	p := open(t)
	l := p.begin().sender(q)
	for _, s := range []string{"1", "2", "3"} {
		l.want(l.send(text(s)), &amqp.Accepted{})
	}
	l.flow(0, func(f *amqp.Flow) { f.Echo = true })
	if f := p.linkFlow(); f.LinkCredit.V != 0 {
		t.Fatalf("credit %d for a full queue", f.LinkCredit.V)
	}
	wantQueue(t, q, "1", "2", "3")
	if f := p.linkFlow(); f.LinkCredit.V == 0 {
		t.Fatal("no credit after the queue was emptied")
	}
	p.close()
}

// An expired message moves to the policy's expiry address, with OncemQ's death annotation and those of Artemis.
//
// Row 52.
func TestExpiredMessageMovesToExpiryAddress(t *testing.T) {
	q := queueName(t)
	policy(t, q, adminapi.Settings{"expiry-address": q + ".old", "default-ttl": 20})
	put(t, q, "x")
	m := awaitTexts(t, q+".old", "x")[0]
	notes := string(m.sections().MessageAnnotations)
	for _, want := range []string{"x-opt-oncemq-death", "expired", "x-opt-ORIG-ADDRESS", "x-opt-ORIG-QUEUE", "x-opt-ACTUAL-EXPIRY", q} {
		if !strings.Contains(notes, want) {
			t.Errorf("no %s in % x", want, notes)
		}
	}
}

// The policy sets the failure limit, the dead-letter address, and the delay before a redelivery.
//
// Row 67.
func TestRepeatedFailuresMakeADeadLetter(t *testing.T) {
	q := queueName(t)
	policy(t, q, adminapi.Settings{"max-failures": 2, "dead-letter-address": q + ".dead", "redelivery-delay": 50})
	put(t, q, "bad", "good")
	p := open(t)
	s := p.begin()
	l := s.receiver(q)
	l.flow(3)
	failed := &amqp.Modified{DeliveryFailed: true}
	first := l.receive()
	began := time.Now().Truncate(time.Millisecond) // the log's clock counts whole milliseconds
	s.settle(first.wantText("bad").id, failed)
	s.settle(l.receive().wantText("good").id, &amqp.Accepted{})
	again := l.receive()
	if away := time.Since(began); away < 50*time.Millisecond {
		t.Errorf("back after %v", away)
	}
	s.settle(again.wantText("bad").id, failed)
	p.close()
	awaitTexts(t, q+".dead", "bad")
}

// Row 26.
func TestUnknownAddressIsNotFoundWithoutAutoCreate(t *testing.T) {
	q := queueName(t)
	policy(t, q, adminapi.Settings{"auto-create": false})
	p := open(t)
	s := p.begin()
	s.refused(senderAttach(q), amqp.ErrCondNotFound)
	s.refused(receiverAttach(q), amqp.ErrCondNotFound)
	if err := adminapi.Call(t.Context(), adminAddress, http.MethodPut, "/api/v1/queues/"+url.PathEscape(q), nil,
		nil); err != nil {
		t.Fatal(err)
	}
	l := s.sender(q)
	l.want(l.send(text("x")), &amqp.Accepted{})
	p.close()
}

// once returns a message with a duplicate ID.
func once(id, s string) []byte {
	return msgcodec.AppendAMQPValue(msgcodec.AppendApplicationProperties(nil,
		msgcodec.Map{{Key: "_AMQ_DUPL_ID", Value: id}}), s)
}

// A duplicate is dropped from its transaction, and the rest commits. If the policy rejects duplicates, a plain
// send is refused and a transaction is rolled back.
//
// Row 64.
func TestDuplicateIDsWorkInTransactions(t *testing.T) {
	q := queueName(t)
	p := open(t)
	s := p.begin()
	l := s.sender(q)
	l.want(l.send(once("a", "first")), &amqp.Accepted{})
	l.want(l.send(once("a", "again")), &amqp.Accepted{})
	k := s.coordinator()
	tx := k.declare()
	for _, m := range [][]byte{once("a", "a"), once("b", "b"), text("plain"), once("b", "b again")} {
		l.want(l.send(m, in(tx)), &amqp.TransactionalState{})
	}
	k.commit(tx)
	wantQueue(t, q, "first", "b", "plain")

	policy(t, q, adminapi.Settings{"on-duplicate": "reject"})
	l.wantRejected(l.send(once("a", "again")), amqp.ErrCondPreconditionFailed)
	tx = k.declare()
	l.want(l.send(once("c", "c"), in(tx)), &amqp.TransactionalState{})
	l.want(l.send(once("b", "b"), in(tx)), &amqp.TransactionalState{})
	k.wantRejected(k.sendDischarge(tx, false), amqp.ErrCondTransactionRollback)
	wantQueue(t, q)

	var d adminapi.DuplicateIDs
	path := "/api/v1/queues/" + url.PathEscape(q) + "/duplicates"
	if err := adminapi.Call(t.Context(), adminAddress, http.MethodGet, path+"?id=b", nil,
		&d); err != nil || d.IDs != 2 || d.Known == nil || !*d.Known || d.OnDuplicate != "reject" {
		t.Fatalf("%+v: %v", d, err)
	}
	if err := adminapi.Call(t.Context(), adminAddress, http.MethodDelete, path, nil, nil); err != nil {
		t.Fatal(err)
	}
	l.want(l.send(once("a", "after the reset")), &amqp.Accepted{})
	wantQueue(t, q, "after the reset")
	p.close()
}

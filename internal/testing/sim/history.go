package sim

import (
	"bytes"
	"fmt"

	"github.com/oncemq/oncemq/internal/client"
	msgcodec "github.com/oncemq/oncemq/internal/message"
)

// opResult is the result of an operation, as its client was told.
type opResult uint8

const (
	pending opResult = iota // there is no answer, or the answer was "unknown"
	done                    // it certainly took effect
	undone                  // it certainly had no effect
)

func (v opResult) String() string { return [...]string{"unknown", "done", "undone"}[v] }

// message records what the clients have observed of one message.
type message struct {
	id       string
	queue    string
	producer string // set only for ordered sends outside transactions
	n        int    // its number in the producer's order
	tx       *txn   // nil if it was sent outside a transaction
	padding  int    // roughly how many bytes its body has besides the ID
	sent     opResult
	begun    bool // the send, or its transaction's commit, was requested, so the message may be delivered

	seen    int               // the number of deliveries
	settles []*consumeAttempt // attempts to consume it
	drained int               // how often the final drain received it
	dead    bool              // it was drained from the dead-letter queue
	newest  lastDelivery
	copied  *message // the copy that a route makes of it, or nil

	call, stored int64 // the moments at which it was created, and at which its sender learned that it is stored

	traits
	container string // the container ID of its publisher, if that also subscribes
	told      int64  // like stored, but set by checker.known
}

// consumeAttempt is one attempt to consume a message.
type consumeAttempt struct {
	m        *message
	tx       *txn // nil outside a transaction
	result   opResult
	rejected bool // the message was rejected, so it becomes a dead letter
	call     int64
	by       string // the consumer's name, if the order across consumers is checked
}

// txn records what the clients have observed of one transaction.
type txn struct {
	name    string
	id      client.TxID // the ID for outcome queries
	named   bool        // id is set
	sends   []*message
	settles []*consumeAttempt
	decided opResult
	asked   bool // its commit was requested
	told    []string
	object  Object
}

// history records all messages and transactions of a run.
type history struct {
	w        *checker
	messages map[string]*message
	list     []*message
	txs      []*txn
}

func (w *checker) newMessage(queue string) *message {
	m := &message{id: fmt.Sprintf("m%d", len(w.history.list)), queue: queue, call: w.nextMoment()}
	w.assignTraits(m)
	w.history.messages[m.id] = m
	w.history.list = append(w.history.list, m)
	return m
}

func (w *checker) newTx(name string) *txn {
	t := &txn{name: name, object: Object{Name: name, Transaction: true}}
	w.history.txs = append(w.history.txs, t)
	return t
}

// delivered records that a client received a message, and checks that it was allowed to (K2).
func (w *checker) delivered(who, queue string, payload []byte) *message {
	m := w.identified(who, queue, payload)
	if m == nil {
		return nil
	}
	if check := w.rulesOf(queue).delivered; check != nil {
		check(who, m)
	}
	m.seen++
	if m.seen > 1 && !isTopic(queue) {
		w.count("redelivery")
	}
	return m
}

// identified returns the message in a payload that a client received or browsed, or nil if it is unknown. It
// checks that the message may be visible on that queue (K2).
func (w *checker) identified(who, queue string, payload []byte) *message {
	s, err := msgcodec.ParseSections(payload, msgcodec.Limits{})
	if err != nil || len(s.Body) == 0 {
		w.fail("K2", "%s got something from %s that is no message: %x", who, queue, payload)
		return nil
	}
	body := bodyOf(s.Body)
	v, _, _ := bytes.Cut(body, []byte(" "))
	m := w.history.messages[string(v)]
	if m == nil {
		w.fail("K2", "%s got %q from %s, which nobody sent", who, v, queue)
		return nil
	}
	w.checkPadding(who, m, body)
	m = m.asIn(queue)
	w.inTime(who, m)
	switch {
	case !reaches(m.queue, queue) && "DLQ."+m.queue != queue:
		w.fail("K2", "%s got %s from %s, sent to %s", who, m.id, queue, m.queue)
	case !m.begun:
		w.fail("K2", "%s got %s before its commit was asked for", who, m.id)
	case m.sent == undone:
		w.fail("K2", "%s got %s, whose send did not happen", who, m.id)
	}
	return m
}

// decide sets the result of a transaction and of all its operations. It must agree with any earlier result
// (K5).
func (t *txn) decide(w *checker, v opResult, by string) {
	if v == pending {
		return
	}
	t.told = append(t.told, v.String()+" by "+by)
	if t.decided != pending && t.decided != v {
		w.fail("K5", "%s is %v by %s, and was %v", t.name, v, by, t.told)
		return
	}
	t.decided = v
	for _, m := range t.sends {
		m.sent = v
		w.known(m)
	}
	for _, h := range t.settles {
		h.result = v
	}
	if v == undone {
		w.count("rollback")
	} else {
		w.count("commit")
	}
}

// bodyOf returns the content of a data section.
func bodyOf(section []byte) []byte {
	switch {
	case len(section) >= 5 && section[3] == 0xa0:
		return section[5:]
	case len(section) >= 8 && section[3] == 0xb0:
		return section[8:]
	}
	return nil
}

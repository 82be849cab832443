package demo

import (
	"fmt"

	"github.com/oncemq/oncemq"
)

// The queues of the workload.
const (
	ordersQueue   = "orders"
	debitQueue    = "ledger.debit"
	creditQueue   = "ledger.credit"
	receiptsQueue = "receipts"
)

// ledgerQueues is indexed by Side.
var ledgerQueues = [...]string{Debit: debitQueue, Credit: creditQueue}

var allQueues = []string{ordersQueue, debitQueue, creditQueue, receiptsQueue}

// record is the content of every message in the workload. Only receipts use worker and receipt.
type record struct {
	id              OrderID
	amount          int64
	worker, receipt int
}

// message encodes the record as text, so that a person who browses a queue can read it.
func (r record) message() *oncemq.Message {
	m := oncemq.NewMessage(fmt.Appendf(nil, "producer %d number %d amount %d worker %d receipt %d",
		r.id.Producer, r.id.Number, r.amount, r.worker, r.receipt))
	if r.id.Number%4 == 0 { // nodes store short and long bodies differently, so use both
		m.Data = fmt.Appendf(m.Data, "%300s", "")
	}
	m.ID = r.id.String()
	return m
}

// named is like message, with an ID that tells it from its order in a trace.
func (r record) named(kind string) *oncemq.Message {
	m := r.message()
	m.ID = fmt.Sprintf("%s %d/%d", kind, r.id.Producer+1, r.id.Number)
	return m
}

// readRecord decodes a record from a message.
func readRecord(m *oncemq.Message) (record, error) {
	var r record
	_, err := fmt.Sscanf(string(m.Data), "producer %d number %d amount %d worker %d receipt %d",
		&r.id.Producer, &r.id.Number, &r.amount, &r.worker, &r.receipt)
	if err != nil {
		return record{}, fmt.Errorf("reading a message of the workload %.100q: %w", m.Data, err)
	}
	return r, nil
}

package client

import (
	"slices"

	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// maxUnknown is how many of a session's transactions may have an outcome that no caller has received. At that
// number the session refuses new transactions, because the broker has to keep all those outcomes (rule C2 in
// internal/rules.md).
const maxUnknown = 1000

// outcomeAcks tracks which of a session's transaction outcomes the broker may forget. Transactions are numbered
// within their session. Every message that starts or ends a transaction carries an acknowledgement of the form
// "all numbers up to and including through, except those in unreported". An outcome is acknowledged only after
// a caller has received it, so that it can be queried until then [2.3].
//
// The field through never decreases, and stays below the number of every undecided transaction. unreported
// lists, in ascending order, the transactions that have ended without a caller receiving a definite outcome.
type outcomeAcks struct {
	through    uint64
	unreported []uint64
}

// add records that transaction n has ended and that no caller has received its outcome.
func (k *outcomeAcks) add(n uint64) {
	if i, found := slices.BinarySearch(k.unreported, n); !found {
		k.unreported = slices.Insert(k.unreported, i, n)
	}
}

// markReported records that a caller has received the definite outcome of transaction n.
func (k *outcomeAcks) markReported(n uint64) {
	if i, found := slices.BinarySearch(k.unreported, n); found {
		k.unreported = slices.Delete(k.unreported, i, i+1)
	}
}

// count returns the number of outcomes that the broker must keep for later queries.
func (k *outcomeAcks) count() int { return len(k.unreported) }

// advance raises k.through as far as it can, and returns it with the unreported numbers at or below it. txs are
// the session's undecided transactions in ascending order, and last is the highest number that the session has
// assigned.
func (k *outcomeAcks) advance(txs []*Tx, last uint64) (through uint64, unreported []uint64) {
	if len(txs) > 0 {
		last = txs[0].number - 1
	}
	k.through = max(k.through, last)
	i, _ := slices.BinarySearch(k.unreported, k.through+1)
	return k.through, k.unreported[:i]
}

// annotate advances the acknowledgement, and appends it to the message annotations m.
func (k *outcomeAcks) annotate(m message.Map, txs []*Tx, last uint64) message.Map {
	through, unreported := k.advance(txs, last)
	m = append(m, message.Pair{Key: amqp.AnnotationKnown, Value: through})
	if len(unreported) > 0 {
		items := make([]any, len(unreported))
		for i, n := range unreported {
			items[i] = n
		}
		m = append(m, message.Pair{Key: amqp.AnnotationUnknown, Value: message.Array{Type: message.TypeUlong, Items: items}})
	}
	return m
}

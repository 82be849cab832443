package gateway

import (
	"fmt"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// The transaction time-outs free the resources of a forgotten transaction. They run only while it holds
// something: JMS clients begin the next transaction right after each commit, so an idle session always has an
// empty one open.

// empty reports whether the transaction holds no message and no delivery. Naming it holds nothing.
func (w *txWork) empty() bool { return w.count() == 0 && len(w.acquired) == 0 }

// touch restarts the idle time-out, and the total one if the transaction is still empty. Call it before adding an
// operation.
func (t *Tx) touch() {
	if t.empty() {
		t.began = t.c.now
	}
	t.used = t.c.now
}

// KeepAlive restarts the transaction's idle time-out.
func (t *Tx) KeepAlive() {
	if t.phase != txDeciding {
		t.touch()
	}
}

// expire rolls back the transactions that have been idle or open for too long, and returns when to check again.
func (all *txTable) expire() (next time.Time) {
	cfg, now := &all.c.node.cfg, all.c.now
	for _, t := range all.inOrder() {
		if t.phase == txDead || t.phase == txDeciding || t.empty() || t.XA() {
			continue
		}
		if !all.idles() || t.waitsForBroker() {
			t.used = now
		}
		due := earliest(t.used.Add(cfg.TxIdle), t.began.Add(cfg.TxTotal))
		if due.After(now) {
			next = earliest(next, due)
			continue
		}
		why := idleTooLong(cfg.TxIdle)
		if t.used.Add(cfg.TxIdle).After(now) {
			why = openTooLong(cfg.TxTotal)
		}
		t.kill(command.ReasonTimeout, why)
	}
	return earliest(next, all.expireLate())
}

// idles reports whether local transactions have an idle time-out. The brokers of the other protocols have none, so
// their programs pause for as long as they like.
func (all *txTable) idles() bool {
	return all.c.node.txIdleSet || (all.c.opts.Protocol == command.ProtocolAMQP && !all.long)
}

func idleTooLong(limit time.Duration) *Refusal {
	return refuse(command.CondTxTimeout, fmt.Sprintf("it had no operation for %v (tx-idle-timeout)", limit))
}

func openTooLong(limit time.Duration) *Refusal {
	return refuse(command.CondTxTimeout,
		fmt.Sprintf("it was not committed within %v of its first operation (tx-timeout)", limit))
}

// waitsForBroker reports whether a pause in the transaction may not be the client's doing: one of its messages is still
// arriving, its connection waits for memory, or a producer of its session is denied credit. Only the total time-out
// applies then.
func (t *Tx) waitsForBroker() bool {
	for _, p := range t.c.in.waiting {
		if (p.s == t.s || t.XA()) && p.port.Credit() == 0 {
			return true
		}
	}
	return t.c.memory.paused || t.hasPartialSend()
}

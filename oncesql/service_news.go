package oncesql

import (
	"context"
	"hash/maphash"
	"sync"
	"sync/atomic"
)

// news tells relays what a service has committed. It takes the place of a NOTIFY inside the transaction, for which
// PostgreSQL makes commits take turns while each waits for the standby.
type news struct {
	wake chan struct{} // for the service's own relay

	notifying sync.Mutex
	isDue     atomic.Bool // a notification

	// isWanted is set if the relay has seen a standby, and the pool would show a cancelled wait for that.
	isWanted atomic.Bool

	mu        sync.Mutex
	confirmed map[rowName]bool // the standby has these rows
}

// rowName tells a row from all others, also after a restore. Its seq would not, and a sender need not have the right to
// read that.
type rowName struct {
	addedAt int64
	hash    uint64
}

// maxConfirmed limits news.confirmed to a few megabytes.
const maxConfirmed = 100_000

var hashSeed = maphash.MakeSeed()

func hashOf(encoded []byte) uint64 { return maphash.Bytes(hashSeed, encoded) }

func (n *news) add(inserts []*insertedRows) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, insert := range inserts {
		for _, hash := range insert.hashes {
			if n.confirmed == nil || len(n.confirmed) == maxConfirmed { // another relay may have sent them
				n.confirmed = map[rowName]bool{}
			}
			n.confirmed[rowName{insert.addedAt, hash}] = true
		}
	}
}

// takeConfirmed returns how many of a batch's first rows the standby is known to have.
func (n *news) takeConfirmed(batch []*row) int {
	n.mu.Lock()
	defer n.mu.Unlock()
	for i, x := range batch {
		name := rowName{x.addedAt, hashOf(x.encoded)}
		if !n.confirmed[name] {
			return i
		}
		delete(n.confirmed, name)
	}
	return len(batch)
}

// announce wakes the service's relay, or those of other processes if it has none that can send. It does not wait.
func (s *service) announce() {
	select {
	case s.news.wake <- struct{}{}:
	default:
	}
	c := s.life.client.Load()
	relays := !s.opts.NoRelay && c != nil && c.IsConnected()
	if !relays && s.tables.prepared.Load().inbox.dialect == postgres && !s.news.isDue.Swap(true) {
		go s.notify()
	}
}

// notify sends a notification if one is due. That writes nothing, and so waits for no standby.
func (s *service) notify() {
	s.news.notifying.Lock()
	defer s.news.notifying.Unlock()
	if !s.news.isDue.Swap(false) {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout/2)
	defer cancel()
	_, _ = s.tables.prepared.Load().outboxTable.exec(ctx, s.pool.Pool(), "NOTIFY {index}") // or a poll finds the rows
	_ = pause(ctx, gatherFor, nil)
}

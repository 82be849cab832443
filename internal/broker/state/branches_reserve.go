package state

import (
	"iter"
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// The commit of a prepared transaction cannot be refused, so the transaction reserves capacity and quota for its
// messages. They take the routes that exist at the commit, and the reservations move whenever the routes change.

// arrivalsOf yields a send for each message that b would store if it committed now. Routes can make millions of them,
// so they come in pieces. The caller must neither change nor keep a piece.
func (bt *branchTable) arrivalsOf(b *branch) iter.Seq[[]command.TxSend] {
	return func(yield func([]command.TxSend) bool) {
		if len(bt.routes.sources) == 0 {
			yield(b.sends)
			return
		}
		var piece []command.TxSend
		for i, s := range b.sends {
			user := b.senders.userOf(i, b.owner.principal)
			piece = piece[:0]
			for _, at := range bt.routes.follow(s.Address, sent{message: s.Message, user: user}).arrivals {
				piece = append(piece, command.TxSend{Address: at.address, Message: s.Message})
			}
			if !yield(piece) {
				return
			}
		}
	}
}

func (bt *branchTable) reserve(b *branch) {
	owner := bt.access.accounts.of(b.owner.principal)
	b.copies = -len(b.sends)
	for arrivals := range bt.arrivalsOf(b) {
		b.copies += len(arrivals)
		bt.reserved.add(arrivals)
		owner.reserve(arrivals)
	}
}

func (bt *branchTable) release(b *branch) {
	owner := bt.access.accounts.of(b.owner.principal)
	b.copies = 0
	listed := map[string]bool{}
	for arrivals := range bt.arrivalsOf(b) {
		bt.reserved.remove(arrivals)
		owner.release(arrivals)
		for _, s := range arrivals {
			if !listed[s.Address] {
				listed[s.Address] = true
				bt.released = append(bt.released, s.Address)
			}
		}
	}
}

// takeReleased returns and forgets the names of the addresses in which reservations have ended.
func (bt *branchTable) takeReleased() (names []string) {
	names, bt.released = bt.released, nil
	return names
}

// reroute runs change, which may edit the routes from some sources, and moves the reservations accordingly.
func (bt *branchTable) reroute(sources []string, change func()) {
	var waiting []*branch
	// A prepared message that passes one of the sources has a reservation within its reach.
	if slices.ContainsFunc(bt.routes.reachOf(sources), bt.reserved.has) {
		waiting = slices.Collect(bt.waiting.From(0))
	}
	for _, b := range waiting {
		bt.release(b)
	}
	change()
	bt.routes.index(sources)
	for _, b := range waiting {
		bt.reserve(b)
	}
}

// has reports whether anything is reserved in the address with that name.
func (rs reservations) has(name string) bool {
	_, ok := rs[name]
	return ok
}

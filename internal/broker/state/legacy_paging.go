package state

import "github.com/oncemq/oncemq/internal/broker/command"

// Nodes page in the same way at every feature level. But levels 3 and 4 count memory as their releases used it, which
// paged out only plain chunks: blocks of 64 sequence numbers without any delivery or last value.

// plainChunks sums up the plain chunks.
type plainChunks struct{ count, weight uint64 }

func (p *plainChunks) add(ch *chunk) {
	p.count++
	p.weight += ch.weight
}

func (p *plainChunks) remove(ch *chunk) {
	p.count--
	p.weight -= ch.weight
}

// track counts a delivery or last value that a chunk has gained or lost.
func (u *storeUsage) track(ch *chunk, gained bool) {
	if ch.tracked == 0 {
		u.plain.remove(ch)
	}
	if gained {
		ch.tracked++
	} else {
		ch.tracked--
	}
	if ch.tracked == 0 {
		u.plain.add(ch)
	}
}

// pagingSavesLevel4 returns by how many bytes paging lowers the memory in use below feature level 5.
func (pg *pager) pagingSavesLevel4() uint64 {
	plain := pg.store.usage.plain
	if plain.weight <= minCache || !pg.cluster.has(command.PagingSavesMemory) {
		return 0
	}
	return plain.weight - min(plain.weight, pg.cacheSize()+pageCost*plain.count)
}

// staleOnDiskLevel2 reports whether a chunk's deliveries may differ from their records, and so cannot be paged out.
// Below feature level 3, the entry that deletes an address does not update them.
func (pg *pager) staleOnDiskLevel2(ch *chunk) bool {
	return !pg.cluster.has(command.DeletionUpdatesDeliveries) && ch.tracked > 0 && pg.addresses.bySlot[ch.address].deleting
}

// readSteps returns the cost of visiting a message that may have to be read from disk, where lower feature
// levels charge nothing. It limits how much one entry pages in.
func (cl *clusterState) readSteps() int {
	if cl.has(command.ReadsCostSteps) {
		return 1
	}
	return 0
}

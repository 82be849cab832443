package state

import "github.com/oncemq/oncemq/internal/broker/command"

// delayForAllLevel5 gives a delayed delivery of a topic's new message to each subscription that wants it, however many
// there are. mi is the slab index of the message.
func (bl *backlog) delayForAllLevel5(a *address, mi uint32) {
	seq := bl.store.messages.At(mi).seq
	for _, s := range bl.audience(a, mi) {
		switch {
		// The subscription is gone or parked, or has already skipped the message.
		case s.deleting || seq < s.priority(seq).cursor || bl.deliveries.of(s, mi) != 0:
		case !bl.cluster.has(command.DelayHonoursSelectors) || bl.store.selects(s, mi):
			bl.delayFor(s, mi)
		default:
			// The selector rejects the message. If no other subscription has it, skip frees it.
			bl.skip(s, mi)
			if bl.pager.find(a, seq) == 0 {
				return
			}
		}
	}
}

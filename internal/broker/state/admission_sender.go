package state

import (
	"github.com/oncemq/oncemq/internal/broker/command"
	msgcodec "github.com/oncemq/oncemq/internal/message"
)

// This file applies the policy setting stamp-sender. In an address that has it, a message's user-id is the user that
// sent it, or absent if the broker cannot tell. The setting exists only from feature level 5 on. Without it, only a
// message with a false name is stamped, because a stamp costs disk writes.

// readSent fills in the fields for a message that user sends to a, as it must be stored. All its destinations share the
// message, so the policy of a or of any of them is enough to stamp it.
func (am *admission) readSent(in *incoming, a *address, payload []byte, user string) {
	in.read(payload, &am.cluster.wall)
	if am.stamps(a) || am.hasFalseSender(a, &in.head, user) {
		in.replaceHead(in.head.WithSender(user))
	}
}

// hasFalseSender reports whether user names somebody else as a message's sender, and may not. Those who manage the
// cluster may, so that an import keeps its senders. So may the broker itself, its bridges, and a node without logins.
func (am *admission) hasFalseSender(a *address, head *msgcodec.Head, user string) bool {
	if user == command.Anonymous || user == command.BridgePrincipal || !am.cluster.has(command.FalseSendersAreStamped) ||
		!head.NamesOtherSender(user) || am.policies.rulesOf(a).trustsSenders {
		return false
	}
	permit := am.access.permit(user, nil)
	return permit != nil && !permit.Allows(command.PermManage, command.ClusterAddress)
}

// stamps reports whether a send to a is stamped.
func (am *admission) stamps(a *address) bool {
	if len(am.policies.list) == 0 {
		return false
	}
	stamps := am.policies.rulesOf(a).stampSender
	for to := range am.addresses.destinations(a) {
		stamps = stamps || am.policies.rulesOf(to).stampSender
	}
	return stamps
}

// admitFrom admits a message from another address. If only the destination stamps senders, the message loses its
// user-id, which is its sender's own claim.
func (am *admission) admitFrom(from, to *address, in *incoming) {
	if am.policies.rulesOf(to).stampSender && !am.policies.rulesOf(from).stampSender {
		in.replaceHead(in.head.WithSender(""))
	}
	am.entry.memory.addForward(forwardPeak(from, len(in.rawHead), len(in.overlay)))
	am.totals.countCopies(in.writes())
	am.admit(to, in)
}

// writes returns the bytes that storing a copy of the message takes.
func (in *incoming) writes() uint64 { return uint64(copyWrites + len(in.rawHead) + len(in.overlay)) }

// replaceHead gives the message another head with the same priority, group and times.
func (in *incoming) replaceHead(head []byte) {
	if in.payload != nil {
		in.payload = append(head, in.payload[len(in.rawHead):]...)
	}
	in.size += uint32(len(head) - len(in.rawHead))
	in.rawHead = head
	in.head = msgcodec.SplitHead(head)
}

package sim

import "github.com/oncemq/oncemq/internal/broker/command"

// Deliver implements replica.Mailbox.
func (n *node) Deliver(local uint64, effects []command.Effect) {
	if n.w.handed != nil {
		n.w.handed(n, effects)
	}
	n.maybeFreeze(effects)
	if f := n.onEffect; f != nil && effects[0].Kind != command.EffectDeliver {
		n.onEffect = nil
		n.after(0, f)
	}
	if c := n.conns[local]; c != nil {
		c.mail.Effects = append(c.mail.Effects, effects...)
		c.wake()
		return
	}
	for _, e := range effects {
		if e.Kind == command.EffectConnOpened {
			n.after(0, func() { n.gateway.EndOrphan(&e); n.kick() })
		}
	}
}

// EpochBegun implements replica.Mailbox.
func (n *node) EpochBegun(epoch command.Epoch) {
	n.w.logf("n%d has epoch %d", n.id, epoch)
	n.epoch = epoch
	n.gateway.EpochBegun(epoch)
	n.flapped()
}

// EpochEnded implements replica.Mailbox.
func (n *node) EpochEnded(reason string) {
	n.w.logf("n%d lost its epoch: %s", n.id, reason)
	n.w.count("epoch ended")
	n.epoch = 0
	n.gateway.EpochEnded()
	for _, c := range n.order {
		c.mail.EpochEnded, c.mail.Reason = true, reason
		c.wake()
	}
}

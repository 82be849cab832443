package state

import "github.com/oncemq/oncemq/internal/broker/command"

// entry is the scratch state of the log entry being applied: its position, its work budget and its effects.
// None of it is stored, and every component may change it.
//
// Work is counted in steps. One step is roughly the cost of touching one message.
type entry struct {
	index       uint64
	record      command.Record // contains the current command
	position    int            // of the current command within the entry
	ticked      bool           // the entry contains a Tick
	jobsPending bool           // jobs were pending when the entry began
	fatal       error          // set by a command after which the node must stop

	// maxSteps limits an entry's work. minSteps is the budget that jobs and dispatch still get after an entry
	// full of commands.
	maxSteps, minSteps int
	steps              int // taken so far
	branchSteps        int // steps spent on prepared transactions
	scanBudget         int // how many more messages selectors may examine
	autoIDs            int // positions used for the IDs of auto-created addresses

	effects     []command.Effect
	nodeEffects []command.Effect // EffectApplied and EffectExpected, one per node

	scratch []uint64
	headBuf []byte
}

// emitToNode records an effect that is emitted at the end of the entry. It replaces an earlier effect of the
// same kind for the same node.
func (en *entry) emitToNode(n *node, kind command.EffectKind, number uint64) {
	for i := range en.nodeEffects {
		if e := &en.nodeEffects[i]; e.Node == n.id && e.Kind == kind && e.Epoch == n.epoch {
			e.Number = number
			return
		}
	}
	en.nodeEffects = append(en.nodeEffects, command.Effect{Kind: kind, Node: n.id, Epoch: n.epoch, Number: number})
}

// emit appends an effect for a connection and returns it for the caller to fill in. The pointer is valid until
// the next effect is appended.
func (en *entry) emit(c *conn, kind command.EffectKind) *command.Effect {
	en.effects = append(en.effects, command.Effect{Kind: kind, Node: c.node, Epoch: c.epoch, Local: c.local})
	return &en.effects[len(en.effects)-1]
}

// emitReply is like emit, but if c is nil the effect goes to the node that issued the command.
func (en *entry) emitReply(c *conn, kind command.EffectKind) *command.Effect {
	if c != nil {
		return en.emit(c, kind)
	}
	en.effects = append(en.effects, command.Effect{Kind: kind, Node: en.record.Node, Epoch: en.record.Epoch})
	return &en.effects[len(en.effects)-1]
}

// reply is like emitReply, for an effect that the caller has already filled in because it emitted others in the
// meantime.
func (en *entry) reply(c *conn, kind command.EffectKind, request uint64, e *command.Effect) {
	to := en.emitReply(c, kind)
	e.Kind, e.Node, e.Epoch, e.Local, e.Request = kind, to.Node, to.Epoch, to.Local, request
	*to = *e
}

// emitStolen tells a link that it has ended because another link took its place.
func (en *entry) emitStolen(c *conn, number uint32) {
	e := en.emit(c, command.EffectLinkEnded)
	e.Link = number
	e.Refusal = refusal(command.CondStolen, "the same session has attached a link of the same name")
}

// emitDeleted tells a link that it has ended because its address was deleted.
func (en *entry) emitDeleted(c *conn, number uint32, a *address) {
	e := en.emit(c, command.EffectLinkEnded)
	e.Link = number
	e.Refusal = refusal(command.CondDeleted, "the %s %q was deleted", a.routing(), a.name)
}

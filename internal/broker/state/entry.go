package state

import "github.com/oncemq/oncemq/internal/broker/command"

// entry is the scratch of the entry that is being applied: its position, its budget of steps and its effects. Nothing
// in it is stored. Every part may change it.
type entry struct {
	index  uint64
	record command.Record // that the current command is in
	place  int            // of the current command in the entry
	ticked bool           // the entry has a Tick
	busy   bool           // jobs were under way before the entry
	fault  error          // of a command: the node must stop

	// maxSteps limits an entry's work. leastSteps is what jobs and dispatch get after an entry full of commands.
	maxSteps, leastSteps int
	steps                int // taken so far
	branchSteps          int // spent on prepared transactions
	looks                int // messages that selectors may still look at
	made                 int // addresses created by use

	effects []command.Effect
	applied []command.Effect // EffectApplied and EffectExpected, one per node

	scratch []uint64
	headBuf []byte
}

// tellNode notes what ends the entry's effects, one of a kind for each node.
func (en *entry) tellNode(n *node, kind command.EffectKind, number uint64) {
	for i := range en.applied {
		if e := &en.applied[i]; e.Node == n.id && e.Kind == kind && e.Epoch == n.epoch {
			e.Number = number
			return
		}
	}
	en.applied = append(en.applied, command.Effect{Kind: kind, Node: n.id, Epoch: n.epoch, Number: number})
}

// tell appends an effect for a connection and returns it to be filled in.
func (en *entry) tell(c *conn, kind command.EffectKind) *command.Effect {
	en.effects = append(en.effects, command.Effect{Kind: kind, Node: c.node, Epoch: c.epoch, Local: c.local})
	return &en.effects[len(en.effects)-1]
}

// tellAsker is tell for commands that the node itself may give.
func (en *entry) tellAsker(c *conn, kind command.EffectKind) *command.Effect {
	if c != nil {
		return en.tell(c, kind)
	}
	en.effects = append(en.effects, command.Effect{Kind: kind, Node: en.record.Node, Epoch: en.record.Epoch})
	return &en.effects[len(en.effects)-1]
}

// answer is tellAsker for an effect that was put together while others were told.
func (en *entry) answer(c *conn, kind command.EffectKind, request uint64, e *command.Effect) {
	to := en.tellAsker(c, kind)
	e.Kind, e.Node, e.Epoch, e.Local, e.Request = kind, to.Node, to.Epoch, to.Local, request
	*to = *e
}

func (en *entry) stolen(c *conn, number uint32) {
	e := en.tell(c, command.EffectLinkEnded)
	e.Link = number
	e.Refusal = refusal(command.CondStolen, "the same session has attached a link of the same name")
}

// tellDeleted tells a link that its queue is gone.
func (en *entry) tellDeleted(c *conn, number uint32, a *address) {
	e := en.tell(c, command.EffectLinkEnded)
	e.Link = number
	e.Refusal = refusal(command.CondDeleted, "the %s %q was deleted", a.routing(), a.name)
}

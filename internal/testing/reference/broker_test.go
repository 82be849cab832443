package reference

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/message/selector"
	"github.com/oncemq/oncemq/internal/testing/statetest"
)

// broker drives the real state machine through its commands and effects, as a gateway and the admin API would.
type broker struct {
	*statetest.Node
	conn      command.ConnID
	links     uint32 // link numbers used so far
	branches  int    // prepared so far
	consumers [consumerSlots]*link
	open      [txSlots]command.Commit
	senders   [txSlots][]uint32 // the links of each open transaction's sends
	prepared  [txSlots]string   // XIDs
	delivered [consumerSlots][]string
	// While gathering is set, commands wait in gathered for the next entry.
	gathering bool
	gathered  []command.Command
}

// link is a consumer.
type link struct {
	number   uint32
	source   string // the name of its queue or subscription
	received uint64
	queue    command.Incarnation   // known from its first delivery
	held     []command.DeliveryRef // not settled, and not in a transaction
}

func newBroker(level uint32) *broker {
	b := &broker{Node: statetest.New(level)}
	b.CacheBytes = 1 // every message that no consumer holds is paged out after each entry
	b.Reload()
	b.Apply(&command.UserPut{Rule: command.UserNew, Name: "app"})
	b.Apply(&command.UserPut{Rule: command.UserNew, Name: routeOwner})
	for _, user := range []string{"app", routeOwner} {
		b.do(&command.AccessPut{
			Subject: command.Subject{Name: user}, Revision: command.AnyRevision,
			Access: command.Access{Roles: []string{command.RoleAdmin}},
		})
	}
	effects := b.Apply(&command.ConnOpen{Local: 1, Principal: "app", ContainerID: "app"})
	b.conn = effects[0].Detail.(*command.ConnOpened).Conn
	b.Apply(
		&command.QueueCreate{Name: topicX, Routing: command.Multicast},
		&command.QueueCreate{Name: topicY, Routing: command.Multicast},
	)
	return b
}

// do applies commands as one entry. Its result is refused if one of them was, or a transaction was rolled back.
func (b *broker) do(commands ...command.Command) (result string, effects []command.Effect) {
	level, _ := b.Machine.Level()
	if slices.ContainsFunc(commands, func(c command.Command) bool { return command.LevelOf(c) > level }) {
		return skipped, nil // no node would propose it
	}
	b.gathered = append(b.gathered, commands...)
	if b.gathering {
		return done, nil
	}
	effects, b.gathered = b.Apply(b.gathered...), nil
	b.receive(effects)
	if slices.ContainsFunc(effects, func(e command.Effect) bool {
		return e.Refusal != nil && e.Kind != command.EffectLinkEnded || e.Outcome == command.TxRolledBack
	}) {
		return refused, effects
	}
	return done, effects
}

func (b *broker) result(commands ...command.Command) string {
	result, _ := b.do(commands...)
	return result
}

func (b *broker) receive(effects []command.Effect) {
	for _, e := range effects {
		slot := slices.IndexFunc(b.consumers[:], func(l *link) bool { return l != nil && l.number == e.Link })
		switch {
		case slot < 0 && e.Kind == command.EffectDeliver:
			panic(fmt.Sprintf("a delivery to link %d, which has ended", e.Link))
		case slot < 0:
		case e.Kind == command.EffectDeliver:
			l := b.consumers[slot]
			l.queue, l.received, l.held = e.Incarnation, l.received+1, append(l.held, e.Ref)
			b.delivered[slot] = append(b.delivered[slot], fmt.Sprintf("m%d/%d", b.idOf(e.Incarnation, e.Ref.Message), e.Count))
		case e.Kind == command.EffectLinkEnded, e.Kind == command.EffectLinkOpened && e.Refusal != nil:
			b.consumers[slot] = nil
		case e.Kind == command.EffectLinkOpened:
			if opened, ok := e.Detail.(*command.LinkOpened); ok && opened.Routing == command.Anycast {
				b.consumers[slot].source = opened.Address
			}
		}
	}
}

// maxTicks is how many entries the broker may ask for while no time passes.
const maxTicks = 200

// rest applies ticks until nothing is due, and reports whether it applied any.
func (b *broker) rest() (worked bool) {
	for ticks := 0; b.Due(); ticks++ {
		worked = true
		if ticks == maxTicks {
			panic("the broker does not come to rest")
		}
		b.receive(b.Tick())
	}
	return worked
}

// apply is model.apply for the real broker.
func (b *broker) apply(o *op) string {
	if alone := *o; o.first != nil {
		alone.first, b.gathering = nil, true
		b.apply(o.first)
		b.apply(&alone)
		b.gathering = false
		b.do()
		return done
	}
	switch o.kind {
	case opSend:
		return b.result(&command.Send{
			Conn: b.conn, Link: 1 << 30, Request: 1, Address: o.name, Create: true, Message: o.message.encode(),
		})
	case opAttach:
		return b.attach(o)
	case opCredit, opDetach, opAccept, opRelease, opFail, opReject, opEnlist:
		return b.applyToConsumer(o, b.consumers[o.slot])
	case opTxSend:
		return b.sendInTransaction(o)
	case opCommit, opRollback, opPrepare:
		return b.endTransaction(o)
	case opCommitPrepared, opRollbackPrepared:
		return b.decide(o)
	case opMove, opCopy, opRemove:
		return b.move(o)
	case opReplay:
		return b.replay(o)
	case opPurge, opPause, opResume, opDelete, opCreate, opClearIDs:
		return b.operate(o)
	case opPolicy:
		return b.setPolicy(o)
	case opRoute:
		return b.setRoute(o.n, o.route)
	case opRemoveRoute:
		return b.result(&command.RouteDelete{Name: fmt.Sprint(o.n)})
	case opWait:
		b.Now++
	case opReload:
		b.Reload()
	case opFinalize:
	}
	return done
}

func (b *broker) attach(o *op) string {
	if b.consumers[o.slot] != nil {
		return skipped
	}
	b.links++
	b.consumers[o.slot] = &link{number: b.links, source: o.name}
	open := &command.LinkOpen{Conn: b.conn, Request: 1, Link: b.links, Name: fmt.Sprint(b.links), Create: true}
	if open.Address, _, _ = strings.Cut(o.name, "::"); open.Address != o.name {
		open.Routing = command.Multicast
		open.Subscription = command.Subscription{Durable: true, Shared: true, Name: subscriptionName(o.name)}
	}
	open.Filter = colorFilter(o.color)
	return b.result(open, &command.Allow{Conn: b.conn, Link: b.links, Messages: uint32(o.n), Bytes: 1 << 30})
}

// colorFilter returns the encoded selector for a color, or nil for 0.
func (b *broker) setRoute(slot int, r route) string {
	put := &command.RoutePut{
		Route:  command.Route{Name: fmt.Sprint(slot), From: r.from, To: r.to, Copy: r.copies, Owner: r.owner},
		Filter: colorFilter(r.color),
	}
	if r.origin != "" {
		put.Filter = encodeFilter(`"m.x-opt-ORIG-ADDRESS" = '` + r.origin + "'")
	}
	return b.result(put)
}

func colorFilter(color int) []byte {
	if color == 0 {
		return nil
	}
	return encodeFilter(fmt.Sprint("color = ", color))
}

func encodeFilter(text string) []byte {
	s, err := selector.Parse(text)
	if err != nil {
		panic(err)
	}
	return s.AppendTo(nil)
}

// subscriptionName turns the model's name into one that is unique for the client.
func subscriptionName(name string) string { return strings.Replace(name, "::", "/", 1) }

var dispositions = map[opKind]command.Disposition{
	opAccept: {Outcome: command.Accepted}, opEnlist: {Outcome: command.Accepted}, opRelease: {Outcome: command.Released},
	opFail: {Outcome: command.Modified, Failed: true}, opReject: {Outcome: command.Rejected},
}

func (b *broker) applyToConsumer(o *op, l *link) string {
	switch {
	case l == nil:
		return skipped
	case o.kind == opCredit:
		return b.result(&command.Allow{Conn: b.conn, Link: l.number, Messages: uint32(o.n), Bytes: 1 << 30})
	case o.kind == opDetach:
		end := &command.LinkEnd{Conn: b.conn, Link: l.number, Closed: true, Received: l.received}
		for _, tx := range b.open {
			for _, s := range tx.Settles {
				if s.Link == l.number {
					end.Enlisted = append(end.Enlisted, s.Ref)
				}
			}
		}
		b.consumers[o.slot] = nil
		return b.result(end)
	case len(l.held) == 0:
		return skipped
	}
	at := o.n % len(l.held)
	ref, outcome := l.held[at], dispositions[o.kind]
	l.held = slices.Delete(l.held, at, at+1)
	if tx := &b.open[o.tx]; o.kind == opEnlist {
		tx.Settles = append(tx.Settles, command.TxSettle{Link: l.number, Ref: ref, Settled: true, Disposition: outcome})
		return done
	}
	return b.result(&command.Settle{Conn: b.conn, Link: l.number, Disposition: outcome, Refs: []command.DeliveryRef{ref}})
}

func (b *broker) sendInTransaction(o *op) string {
	s := command.TxSend{Address: o.name, Create: true, Message: o.message.encode()}
	if !o.relayed {
		b.links++
		result, effects := b.do(&command.SenderOpen{
			Conn: b.conn, Request: 1, Link: b.links, Name: fmt.Sprint(b.links), Address: o.name, Create: true,
		})
		if result != done {
			return result
		}
		s = command.TxSend{Target: effects[0].Detail.(*command.SenderOpened).Incarnation, Message: s.Message}
		b.senders[o.tx] = append(b.senders[o.tx], b.links)
	}
	b.open[o.tx].Sends = append(b.open[o.tx].Sends, s)
	return done
}

// endTransaction also detaches the transaction's senders.
func (b *broker) endTransaction(o *op) string {
	if o.kind == opPrepare && b.prepared[o.tx] != "" {
		return skipped
	}
	tx := b.open[o.tx]
	tx.Conn, tx.Request, tx.Operations, tx.Counted = b.conn, 1, -1, uint32(len(tx.Sends)+len(tx.Settles))
	b.branches++
	xid := fmt.Sprint(b.branches)
	commands := []command.Command{map[opKind]command.Command{
		opCommit: &tx, opPrepare: &command.Prepare{Commit: tx, XID: xid},
		opRollback: &command.Rollback{Conn: b.conn, Reason: command.ReasonClient, Settles: tx.Settles},
	}[o.kind]}
	for _, number := range b.senders[o.tx] {
		commands = append(commands, &command.SenderEnd{Conn: b.conn, Link: number, Closed: true})
	}
	b.open[o.tx], b.senders[o.tx] = command.Commit{}, nil
	result := b.result(commands...)
	if o.kind == opPrepare && result == done {
		b.prepared[o.tx] = xid
	}
	return result
}

func (b *broker) decide(o *op) string {
	xid := b.prepared[o.tx]
	if xid == "" {
		return skipped
	}
	b.prepared[o.tx] = ""
	if o.kind == opCommitPrepared {
		return b.result(&command.Branch{Conn: b.conn, Request: 1, Action: command.BranchCommit, XID: xid})
	}
	b.do(&command.Branch{Conn: b.conn, Request: 1, Action: command.BranchRollback, XID: xid})
	return done
}

func (b *broker) move(o *op) string {
	list, inc, _, _, ok := b.Machine.Browse(nil, o.name, 0, 0, command.MaxBrowsed, nil)
	if _, there := b.Machine.Queue(o.to); !ok || o.kind != opRemove && (!there || o.to == o.name) {
		return skipped
	}
	c := &command.Move{From: o.name, Incarnation: inc, To: o.to, Keep: o.kind == opCopy}
	for i, x := range list {
		if o.n>>i&1 != 0 {
			c.Positions = append(c.Positions, x.Position)
		}
	}
	b.do(c) // the view shows which messages were moved
	return done
}

func (b *broker) operate(o *op) string {
	if strings.Contains(o.name, "::") {
		return b.operateOnSubscription(o)
	}
	if q, ok := b.Machine.Queue(o.name); !ok && o.kind != opCreate && !b.gathering || q.Topic && o.kind == opDelete {
		return skipped
	}
	return b.result(map[opKind]command.Command{
		opCreate: &command.QueueCreate{Name: o.name}, opDelete: &command.QueueDelete{Name: o.name},
		opPurge: &command.QueuePurge{Name: o.name}, opClearIDs: &command.DuplicatesClear{Address: o.name},
		opPause: &command.QueuePause{Name: o.name, Paused: true}, opResume: &command.QueuePause{Name: o.name},
	}[o.kind])
}

func (b *broker) operateOnSubscription(o *op) string {
	all := b.Machine.Subscriptions(b.Now)
	at := slices.IndexFunc(all, func(s state.SubscriptionInfo) bool { return s.Name == subscriptionName(o.name) })
	action, ok := map[opKind]command.SubscriptionAction{
		opPurge: command.SubscriptionPurge, opPause: command.SubscriptionPause,
		opResume: command.SubscriptionResume, opDelete: command.SubscriptionDelete,
	}[o.kind]
	if at < 0 || !ok || o.kind == opDelete && (all[at].Links > 0 || all[at].InFlight > 0) {
		return skipped
	}
	return b.result(&command.SubscriptionChange{Topic: all[at].Topic, ID: all[at].ID, Action: action})
}

func (b *broker) setPolicy(o *op) string {
	if len(o.settings) == 0 {
		if _, exists := b.Machine.Policy(o.name); !exists {
			return skipped
		}
		return b.result(&command.PolicyDelete{Pattern: o.name})
	}
	c := &command.PolicyPut{Pattern: o.name}
	for _, info := range command.Settings {
		v := command.PolicyValue{Setting: info.Setting}
		switch value := o.settings[info.Name].(type) {
		case nil:
			continue
		case int:
			v.Number = uint64(value * cmp.Or(map[command.SettingKind]int{command.SettingFactor: 100}[info.Kind], 1))
		case bool:
			v.Number = map[bool]uint64{true: 1}[value]
		case string:
			v.Text, v.Number = value, uint64(max(0, slices.Index(info.Choices, value)))
		}
		c.Values = append(c.Values, v)
	}
	return b.result(c)
}

package gateway

import (
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// The state learns of a transaction's sends only at its commit, so an auto-delete address could go before that: JMS
// templates close the producer first, and an anonymous producer has no link to the address at all. The transaction
// therefore opens a sender link of its own, which the client never sees, until it is decided.

// pins are those links of one transaction.
type pins struct {
	links     []uint32
	addresses map[string]bool
}

// pin keeps an auto-delete address until the transaction is decided.
func (t *Tx) pin(address string) {
	if t.phase == txDeciding || t.phase == txDead || t.pins.addresses[address] {
		return
	}
	if t.pins.addresses == nil {
		t.pins.addresses = make(map[string]bool)
	}
	link := t.c.nextLink()
	t.pins.links, t.pins.addresses[address] = append(t.pins.links, link), true
	t.c.records.add(&command.SenderOpen{Conn: t.c.id, Link: link, Name: "transaction", Address: address})
}

// pinFor pins the address of a producer that is about to end, for each transaction that has sent over it.
func (all *txTable) pinFor(p *Producer) {
	if !p.autoDelete {
		return
	}
	for _, t := range all.workingInOrder() {
		if slices.ContainsFunc(t.sends, func(s command.TxSend) bool { return s.Target == p.inc }) {
			t.pin(p.address)
		}
	}
}

// unpin ends the links of a transaction that is over.
func (t *Tx) unpin() {
	for _, link := range t.pins.links {
		t.c.records.add(&command.SenderEnd{Conn: t.c.id, Link: link, Closed: true})
	}
	t.pins = pins{}
}

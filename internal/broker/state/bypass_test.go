package state

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/keys"
)

var bypassRequest = wrapMap(append(appendSymbol(nil, annotationBypass), 0x41), 2)

// fromCaller prepends a reply address and a group to a message. Either may be empty.
func fromCaller(replyTo, group string, message []byte) []byte {
	list := slices.Concat(bytes.Repeat([]byte{0x40}, 4), text8(replyTo), bytes.Repeat([]byte{0x40}, 5), text8(group))
	return append(section(sectionProperties, append([]byte{0xc0, byte(len(list) + 1), 11}, list...)...), message...)
}

// call sends requests to q in one entry, each given as "reply address/group/text".
func (p *peer) call(requests ...string) {
	p.Helper()
	var cs []command.Command
	for _, s := range requests {
		f := strings.Split(s, "/")
		cs = append(cs, &command.Send{
			Conn: p.id, Link: 99, Request: p.next(), Address: "q", Message: fromCaller(f[0], f[1], []byte(f[2])),
		})
	}
	p.do(p.node, cs...)
}

// bypassDelivered returns the last entry's deliveries from link 1, and asks to bypass their callers.
func (p *peer) bypassDelivered() {
	p.Helper()
	p.do(p.node, &command.Settle{
		Conn: p.id, Link: 1, Refs: p.refs(),
		Disposition: command.Disposition{Outcome: command.Modified, Annotations: bypassRequest},
	})
}

func TestBypassKeepsTheOrderOfCallersAndGroups(t *testing.T) {
	for _, routing := range []command.Routing{command.Anycast, command.Multicast} {
		b := newBroker(t)
		b.policy("q", number(command.MaxFailures, 1))
		p := b.connect(1, "p")
		p.attach(&command.LinkOpen{Link: 1, Address: "q", Create: true, Routing: routing}, 1)
		p.call("full//1", "other/g/2", "full/g/3", "other/g/4", "other/h/5", "//6", "full//7")
		p.bypassDelivered()
		p.allow(1, 99)
		b.wantDispatched("1:2", "1:5", "1:6")
		p.call("full//8", "other//9")
		b.wantDispatched("1:9")
		b.tick(bypassTime)
		b.wantDispatched("1:1", "1:3", "1:4", "1:7", "1:8")
		b.wantNoKeys(keys.Bypass, keys.Overlay)
	}
}

func TestBypassEndsWithItsLinkAndAffectsNoOther(t *testing.T) {
	b := newBroker(t)
	p := b.connect(1, "p")
	p.receiver(1, "q", 9)
	p.call("full//1")
	p.bypassDelivered()
	b.wantDispatched()
	p.receiver(2, "q", 9)
	b.wantDispatched("2:1")
	b.do(1, &command.QueueDelete{Name: "q"})
	b.wantNoKeys(keys.Bypass)
	if left := b.m.totals.filterBytes; left != 0 {
		t.Errorf("%d bytes are still counted", left)
	}
}

func TestExclusiveConsumerBypassesNothing(t *testing.T) {
	b := newBroker(t)
	b.policy("q", number(command.Exclusive, 1))
	p := b.connect(1, "p")
	p.receiver(1, "q", 1)
	p.call("full//1", "other//2")
	p.bypassDelivered()
	p.allow(1, 9)
	b.wantDispatched("1:1", "1:2")
}

func TestBypassOfManyGroupsHoldsUpNoOther(t *testing.T) {
	b := newBroker(t)
	p := b.connect(1, "p")
	p.receiver(1, "q", 1)
	var requests []string
	for group := range 2000 {
		requests = append(requests, fmt.Sprintf("full/%d/first", group))
	}
	p.call(append(requests, "other/1999/second", "other/own/free")...)
	p.bypassDelivered()
	p.allow(1, 9)
	got := b.dispatched()
	b.tick(0)
	if got = append(got, b.dispatched()...); !slices.Equal(got, []string{"1:free"}) {
		t.Errorf("delivered %q, want only the message of the other group", got)
	}
}

package state

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// holdGame plays random consumers and a random operator on the address q. A message's text is its group and a number.
type holdGame struct {
	*peer
	rng   *rand.Rand
	limit uint64
	ring  uint64 // max-messages
	sent  int
	out   []command.Effect
	texts map[command.DeliveryRef]string
	// leads has, for each group, the message that was rejected and has not left since.
	leads map[byte]string
}

// Every entry is also checked against a machine that is loaded from disk, and one that pages all messages out.
func TestNothingPassesAMessageOnHoldWhateverHappens(t *testing.T) {
	testkit.Slow(t)
	for seed := range testkit.Count[uint64](1, 40, 400) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			forEachReader(t, func(p *peer) {
				g := &holdGame{
					peer: p, rng: rand.New(rand.NewPCG(seed, 0)), texts: map[command.DeliveryRef]string{}, leads: map[byte]string{},
				}
				g.ring = seed % 2 * 3
				g.setPolicy()
				for range 150 {
					g.step()
					g.observe()
				}
			})
		})
	}
}

func (g *holdGame) setPolicy() {
	g.limit = 1 + g.rng.Uint64N(3)
	var values []command.PolicyValue
	for _, v := range []command.PolicyValue{
		number(command.RedeliveryDelay, 500), number(command.MaxTTL, 3000), number(command.Exclusive, 1),
		number(command.RetryFor, hour),
	} {
		if g.rng.IntN(3) == 0 {
			values = append(values, v)
		}
	}
	values = append(values, number(command.MaxMessages, g.ring), number(command.WhenFull, command.FullRing),
		number(command.History, hour), number(command.MaxInFlight, g.limit), holdFailed)
	slices.SortFunc(values, func(a, b command.PolicyValue) int { return int(a.Setting) - int(b.Setting) })
	g.policy("q", values...)
}

func (g *holdGame) step() {
	switch n := g.rng.IntN(20); {
	case n < 6:
		g.sent++
		group := string(rune('a' + g.rng.IntN(3)))
		m := grouped(group, false, fmt.Append(nil, group, g.sent))
		g.postMessage(withTTL(m, uint8(3+g.rng.IntN(3)), uint32(g.rng.IntN(3)*2000)))
	case n < 13 && len(g.out) > 0:
		g.settleOne()
	case n < 17:
		g.operate()
	case n == 17:
		g.setPolicy()
	default:
		g.tick(int64(g.rng.IntN(1500)))
	}
}

func (g *holdGame) settleOne() {
	at := g.rng.IntN(len(g.out))
	e := g.out[at]
	g.out = slices.Delete(g.out, at, at+1)
	text := g.texts[e.Ref]
	d := []command.Disposition{acceptance, rejection, rejection, failedAttempt, {Outcome: command.Released}}[g.rng.IntN(5)]
	if d.Outcome == command.Rejected {
		g.leads[text[0]] = text
	} else if d.Outcome == command.Accepted || (d.Failed && g.ring != 0) { // a ring evicts messages in back-off
		delete(g.leads, text[0])
	}
	g.do(g.node, &command.Settle{Conn: g.id, Link: e.Link, Disposition: d, Refs: []command.DeliveryRef{e.Ref}})
}

func (g *holdGame) operate() {
	held := g.m.Retries("q").DescribeOnHold(RetryPlace{}, 9, g.wall)
	if len(held) == 0 {
		g.tick(1)
		return
	}
	x := held[g.rng.IntN(len(held))]
	end := &command.BackoffEnd{Request: 1, Address: "q", Subscription: x.Subscription, Positions: []uint64{x.Position}}
	switch g.rng.IntN(4) {
	case 0:
		end.DeadLetter = true
		delete(g.leads, x.Group[0])
	case 1:
		g.leads[x.Group[0]] += "+"
		end.Body, end.User = []byte(g.leads[x.Group[0]]), "anna"
	}
	g.do(1, end)
}

// observe checks the deliveries of the last entry.
func (g *holdGame) observe() {
	for i, e := range g.kind(command.EffectDeliver) {
		_, text, _ := strings.Cut(g.dispatched()[i], ":")
		if lead, has := g.leads[text[0]]; has && lead != text {
			g.Fatalf("%s has passed %s", text, lead)
		}
		g.texts[e.Ref] = text
		if g.out = append(g.out, e); uint64(len(g.out)) > g.limit {
			g.Fatalf("%d are in flight, and the limit is %d", len(g.out), g.limit)
		}
	}
}

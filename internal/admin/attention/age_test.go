package attention

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/seqnum"
	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// ageModel plays random traffic on the address "a". It knows only when each message is due, and who has accepted it.
type ageModel struct {
	*broker
	random *rand.Rand
	// names has those of a topic's subscriptions, or "" for a queue.
	names    []string
	readers  map[uint32]string // by link
	sent     map[uint8]uint64  // by priority
	due      map[uint64]int64  // ms, by position
	accepted map[string]map[uint64]bool
}

func TestAgeAgreesWithAPlainModel(t *testing.T) {
	seeds := uint64(32)
	if testkit.Long() {
		seeds = 2000
	}
	for seed := uint64(0); seed < seeds; seed += testkit.ByForm[uint64](3, 1) {
		m := newAgeModel(t, seed)
		for step := range 400 {
			m.step()
			for name, got := range m.ages() {
				if least, most := m.bounds(name); got < least || got > most {
					t.Fatalf("seed %d, step %d: the age of %q is %d s, want %d to %d", seed, step, name, got, least, most)
				}
			}
		}
	}
}

// newAgeModel takes the kind of address, the paging, the level and the groups from the low bits of the seed.
func newAgeModel(t *testing.T, seed uint64) *ageModel {
	m := &ageModel{
		broker: newBroker(t, command.Level-uint32(seed>>2&1)), random: rand.New(rand.NewPCG(seed, 1)), names: []string{""},
		readers: map[uint32]string{}, sent: map[uint8]uint64{}, due: map[uint64]int64{},
		accepted: map[string]map[uint64]bool{"": {}, "x": {}, "y": {}},
	}
	m.CacheBytes = seed >> 1 & 1
	m.Reload()
	values := []command.PolicyValue{{Setting: command.MaxFailures}, {Setting: command.RedeliveryDelay, Number: 20_000}}
	if m.Level() >= command.Level9 {
		values = append(values, command.PolicyValue{Setting: command.Groups, Number: seed >> 3 & 1},
			command.PolicyValue{Setting: command.RetryFor, Number: seed >> 4 & 1 * 3_600_000})
	}
	m.do(&command.PolicyPut{Pattern: "a", Values: values})
	if seed&1 == 1 {
		m.names = []string{"x", "y"}
		m.subscribe("a", "x")
		m.subscribe("a", "y")
	}
	m.attach()
	return m
}

func (m *ageModel) step() {
	link := 1 + m.random.Uint32N(m.links)
	switch n := m.random.IntN(100); {
	case n < 22:
		m.sendOne()
	case n < 40:
		m.pass(time.Duration(m.random.IntN(30)) * time.Second)
	case n < 43:
		m.attach()
	case n < 45:
		m.held = slices.DeleteFunc(m.held, func(d command.Effect) bool { return d.Link == link })
		m.do(&command.LinkEnd{Conn: m.conn, Link: link, Closed: true})
	case n < 46:
		m.Reload()
	case len(m.held) > 0:
		m.settleOne()
	}
}

func (m *ageModel) attach() {
	open := command.LinkOpen{Address: "a"}
	name := m.names[m.random.IntN(len(m.names))]
	if name != "" {
		open.Routing = command.Multicast
		open.Subscription = command.Subscription{Name: name, Durable: true, Shared: true, Global: true}
	}
	m.consume(open, 1<<m.random.IntN(7))
	m.readers[m.links] = name
}

func (m *ageModel) sendOne() {
	priority, delay := uint8(4+m.random.IntN(5)/4), 1000*m.random.Int64N(300)
	payload := message.AppendHeader(nil, &message.Header{Priority: priority})
	annotate := func(key message.Symbol, ms int64) {
		payload = message.AppendMessageAnnotations(payload, message.Map{{Key: key, Value: ms}})
	}
	switch m.random.IntN(4) {
	case 0:
		annotate("x-opt-delivery-delay", delay)
	case 1:
		delay -= 50_000 // some times are in the past
		annotate("x-opt-delivery-time", m.Now+delay)
	default:
		delay = 0
	}
	if group := m.random.IntN(8); group < 4 {
		payload = message.AppendProperties(payload, &message.Properties{GroupID: fmt.Sprint(group)})
	}
	m.due[seqnum.First(priority)+m.sent[priority]] = m.Now + max(0, delay)
	m.sent[priority]++
	m.send("a", 1, append(payload, body(1)...))
}

func (m *ageModel) settleOne() {
	at := m.random.IntN(len(m.held))
	d := m.held[at]
	m.held = slices.Delete(m.held, at, at+1)
	how := command.Disposition{Outcome: command.Accepted}
	switch m.random.IntN(6) {
	case 0:
		how.Outcome = command.Released
	case 1:
		how = command.Disposition{Outcome: command.Modified, Failed: true}
	default:
		m.accepted[m.readers[d.Link]][d.Ref.Message] = true
	}
	m.do(&command.Settle{Conn: m.conn, Link: d.Link, Refs: []command.DeliveryRef{d.Ref}, Disposition: how})
	m.do(&command.Allow{Conn: m.conn, Link: d.Link, Messages: 1, Bytes: 1 << 20})
}

// ages returns what the state reports for each of m.names.
func (m *ageModel) ages() map[string]uint64 {
	ages := map[string]uint64{}
	if q, _ := m.Machine.Watch("a", m.Now); !q.Topic {
		ages[""] = q.Due
	}
	for _, s := range m.Machine.SubscriptionsOf("a", m.Now) {
		ages[s.Name] = s.Due
	}
	return ages
}

// bounds returns the true age, and the highest that the tolerance for paged-out messages allows.
func (m *ageModel) bounds(name string) (least, most uint64) {
	for position, due := range m.due {
		if due > m.Now || m.accepted[name][position] {
			continue
		}
		least = max(least, uint64(m.Now-due)/1000)
		for i := range uint64(8) {
			if other, ok := m.due[position&^7+i]; ok && other <= m.Now && m.CacheBytes != 0 {
				most = max(most, uint64(m.Now-other)/1000)
			}
		}
	}
	return least, max(least, most)
}

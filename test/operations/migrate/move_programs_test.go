package migrate

import (
	"fmt"
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/migrate"
)

// This file generates the programs of a move. The exported fields are those that Steps.java reads.

// phase says which programs have moved.
type phase int

const (
	beforeMove phase = iota
	consumersMoved
	producersMoved
	// bridgesGone is the end, in which every queue is emptied.
	bridgesGone
)

// place is what a program sends to or reads from.
type place struct {
	Name         string
	Topic        bool
	Subscription string `json:",omitempty"`
	Selector     string `json:",omitempty"`
}

// queue is a queue or a durable subscription of the old broker.
type queue struct {
	name    string
	address place
	// names has the ways in which a consumer can name it.
	names []place
	// client is the client ID of a durable subscriber, which is also its protocol.
	client string
	// created is set if the configuration lacks it, so that its first consumer creates it.
	created bool
}

type letter struct {
	Label       string
	N, Priority int
	Color       string `json:",omitempty"`
	DuplicateID string `json:",omitempty"`
}

// step is one run of a program. The verbs are:
//
//	send    sends Letters
//	read    consumes all that From has
//	browse  looks at all that From has
//	work    reads, and sends each message on, with Mark after its label
//	fail    receives one message and rolls back, until it stays away or there are no more tries
//	crash   is like fail, but loses its connection
type step struct {
	Verb, Protocol, Port string
	Transacted           bool
	From, To             place
	Letters              []letter
	Mark                 string
	// DropsID makes a worker remove the duplicate ID.
	DropsID bool
	// Unchecked makes Artemis's JMS client send as its core API does, without looking for a queue.
	Unchecked bool
	// Waiting, if not nil, is how many messages there are to read.
	Waiting *int `json:",omitempty"`

	phase phase
	queue string // the old name of what it reads
	tries int
}

func (s step) String() string {
	return fmt.Sprintf("phase %d: %s over %s, transacted=%v, from %v to %v %v%s",
		s.phase, s.Verb, s.Protocol, s.Transacted, s.From, s.To, s.Letters, s.Mark)
}

const (
	// enoughTries exceeds every generated limit on deliveries.
	enoughTries = 12
	// narrowLimit is how many messages fit into the address narrow, which gets the red messages of intake.
	narrowLimit = 4
)

// move is a configuration with its programs.
type move struct {
	dice
	broker, xml string
	// protocols begins with the broker's own, and ends with STOMP.
	protocols []string
	// targets and queues are open to all programs. Only the last step reads dead, and only overfill uses narrow.
	targets              []place
	queues, dead, narrow []queue
	// closed has the anycast addresses that can have no queue of their own name.
	closed []string
	// blocks is set if the senders of narrow wait while it is full.
	blocks bool
	// forwards has the addresses to which each address may pass messages.
	forwards map[string][]string
	steps    []step
	report   *migrate.Result

	phase phase
	sent  int
}

func oneOf[T any](d dice, options []T) T { return options[d.IntN(len(options))] }

func plainQueue(name string) queue {
	return queue{name: name, address: place{Name: name}, names: []place{{Name: name}}}
}

func (m *move) jmsProtocol() string { return oneOf(m.dice, m.protocols[:len(m.protocols)-1]) }

func (m *move) selector() string {
	return m.pick("color = 'red'", "color <> 'red'", "color IS NULL", "n > 2", "NOT (color LIKE 'b%') OR n = 1",
		"n BETWEEN 1 AND 4 AND color IN ('red', 'blue')")
}

func (m *move) subscriber(topic string) queue {
	from := place{Name: topic, Topic: true, Subscription: fmt.Sprint("till", len(m.queues))}
	from.Selector = m.pick("", "", m.selector())
	client := m.jmsProtocol()
	if m.broker == "activemq" {
		client = "openwire" // Classic does not tell an AMQP subscriber that it has no message
	}
	return queue{
		name: client + "." + from.Subscription, address: place{Name: topic, Topic: true}, names: []place{from},
		client: client, created: true,
	}
}

// paths counts the ways in which a message can get from one address to another, whatever the filters.
func (m *move) paths(from, to string) (n int) {
	if from == to {
		return 1
	}
	for _, next := range m.forwards[from] {
		n += m.paths(next, to)
	}
	return n
}

func (m *move) reaches(from, to string) bool { return m.paths(from, to) > 0 }

func (m *move) add(s step) {
	s.phase = m.phase
	s.Unchecked = s.Protocol == "core" && slices.Contains(m.closed, s.To.Name)
	m.steps = append(m.steps, s)
}

func (m *move) writePrograms() {
	for _, q := range m.queues {
		if q.created {
			m.add(m.reading("read", q))
		}
	}
	for m.phase = beforeMove; m.phase < bridgesGone; m.phase++ {
		m.add(m.sending(m.targets[0], 3))
		for range 3 + m.IntN(3) {
			m.addProgram()
		}
		if m.narrow != nil {
			m.overfill()
		}
	}
	for _, q := range slices.Concat(m.queues, m.narrow, m.dead) {
		m.add(m.reading("read", q))
	}
}

func (m *move) addProgram() {
	q := oneOf(m.dice, m.queues)
	movesLast := q.client != "" && m.broker == "activemq" && m.phase != beforeMove
	switch n := m.IntN(12); {
	case n < 4 || movesLast:
		m.add(m.sending(oneOf(m.dice, m.targets), 1+m.IntN(4)))
	case n < 6:
		m.repeat()
	case n < 8:
		m.add(m.working(q, oneOf(m.dice, []place{q.address, oneOf(m.dice, m.targets)})))
	case q.client != "":
		m.add(m.reading("read", q))
	case n < 10:
		m.poison(q)
	default:
		s := m.reading(m.pick("read", "read", "browse"), q)
		s.From.Selector = m.pick("", "color = 'red'")
		m.add(s)
	}
}

// canSend is false where Artemis insists on a queue with the name of the address.
func (m *move) canSend(s step) bool {
	return s.Protocol == "core" || s.Protocol == "openwire" || !slices.Contains(m.closed, s.To.Name)
}

func (m *move) sending(to place, count int) step {
	s := step{Verb: "send", Protocol: oneOf(m.dice, m.protocols), Transacted: m.oneIn(3), To: to}
	if !m.canSend(s) {
		s.Protocol = "core"
	}
	for range count {
		m.sent++
		l := letter{Label: fmt.Sprint("m", m.sent), N: m.IntN(6), Priority: 4, Color: m.pick("red", "blue", "")}
		if m.oneIn(8) {
			l.Priority = 7
		}
		if m.oneIn(5) {
			l.DuplicateID = "id-" + l.Label
		}
		s.Letters = append(s.Letters, l)
	}
	return s
}

// repeat sends a message with an earlier duplicate ID, and a new one.
func (m *move) repeat() {
	for _, earlier := range slices.Backward(m.steps) {
		for _, l := range earlier.Letters {
			if l.DuplicateID != "" {
				s := m.sending(earlier.To, 2)
				l.Label = s.Letters[0].Label
				s.Letters[0] = l
				s.Letters[1].DuplicateID = ""
				s.Protocol = earlier.Protocol
				m.add(s)
				return
			}
		}
	}
}

func (m *move) reading(verb string, q queue) step {
	s := step{Verb: verb, From: oneOf(m.dice, q.names), Transacted: verb == "fail" || m.oneIn(2), queue: q.name}
	switch {
	case q.client != "":
		s.Protocol = q.client
	case verb == "browse":
		s.From = q.names[min(1, len(q.names)-1)]
		s.Protocol = m.pick(m.protocols[0], "openwire")
	case !strings.HasSuffix(s.From.Name, q.name):
		s.Protocol = "amqp" // the others would create a queue with the name of the address
	case q.address.Name != q.name && s.From.Name == q.name:
		s.Protocol = m.protocols[0] // the others would create an address with the name of the queue
	case verb == "work", q.address.Topic && m.phase != bridgesGone: // there, Artemis ignores a STOMP selector
		s.Protocol = m.jmsProtocol()
	default:
		s.Protocol = oneOf(m.dice, m.protocols)
	}
	twice := func(p place) bool { return m.paths(p.Name, q.address.Name) > 1 }
	resent := func(w step) bool {
		return w.Verb == "work" && w.Protocol == "core" && m.reaches(w.To.Name, q.address.Name)
	}
	sharesIDs := slices.ContainsFunc(m.targets, twice) || slices.ContainsFunc(m.steps, resent)
	if s.Protocol == "openwire" && verb != "fail" && sharesIDs {
		s.Transacted = false // Artemis would take an acknowledgement of both copies for one of the first
	}
	return s
}

func (m *move) working(q queue, to place) step {
	s := m.reading("work", q)
	s.To = to
	s.DropsID = s.Transacted && m.broker == "artemis" // or its commit would fail for ever
	if !m.canSend(s) {
		s.Verb = "read"
	}
	s.Mark = fmt.Sprint(">", len(m.steps))
	return s
}

// poison sends a message that its consumer cannot handle.
func (m *move) poison(q queue) {
	send := m.sending(q.address, 1)
	s := m.reading(m.pick("crash", "fail"), q)
	if s.Protocol == "stomp" && m.broker == "activemq" {
		send.Protocol = "openwire" // see readOverSTOMP
	}
	if s.Protocol == "amqp" && m.broker == "artemis" && m.phase == beforeMove {
		s.Verb, s.Transacted = "fail", true // chance decides whether Artemis counts a crash, so two runs would differ
	}
	m.add(send)
	s.From.Selector = "label = '" + send.Letters[0].Label + "'"
	s.tries = oneOf(m.dice, []int{1, enoughTries, enoughTries})
	m.add(s)
}

// overfill fills narrow before and after the move. Other messages must still pass intake, also those of its worker.
func (m *move) overfill() {
	intake := place{Name: "intake"}
	send := func(to place, count int, color string) {
		s := m.sending(to, count)
		s.Transacted = false
		if s.Protocol == "amqp" && m.broker == "artemis" && color == "red" {
			s.Protocol = "core" // over AMQP, Artemis withholds credit, or stays full after it has refused a diverted message
		}
		for i, l := range s.Letters {
			s.Letters[i] = letter{Label: l.Label, N: l.N, Priority: 4, Color: color}
		}
		m.add(s)
	}
	switch {
	case m.phase == consumersMoved:
	case m.blocks:
		send(intake, narrowLimit, "red")
	default:
		send(oneOf(m.dice, []place{intake, m.narrow[0].address}), narrowLimit+3, "red")
	}
	send(intake, 2, "blue")
	if m.phase != beforeMove {
		m.add(m.working(m.narrow[0], intake))
	}
}

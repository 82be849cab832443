// Package statetest runs a state machine as a cluster of one node, in memory and with a stepped clock. It is for tests
// that use only the machine's public commands and effects.
//
// Nothing here is safe for concurrent use. Methods panic where a real node would stop.
package statetest

import (
	"bytes"
	"maps"
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
)

// Start is the wall-clock time of a new Node, in milliseconds.
const Start = 1_700_000_000_000

// Node is a state machine with its stored keys and its clock.
type Node struct {
	Machine *state.Machine
	Epoch   command.Epoch
	// Now is the wall-clock time of the next entry, in milliseconds. It must not go back.
	Now int64
	// CacheBytes is the value of [state.Paging.CacheBytes] from the next Reload on.
	CacheBytes uint64
	// Browsers holds the unanswered browse requests, and BrowseRequests counts all that were ever queued.
	Browsers       []Browser
	BrowseRequests int

	keys          keys
	index, number uint64
}

// New starts a cluster at a feature level.
func New(level uint32) *Node {
	n := &Node{Now: Start, keys: keys{}}
	n.Reload()
	n.apply(0, command.Record{Body: encode(
		&command.ClusterInit{Cluster: [16]byte{1}, Timeline: 1, Voters: []command.NodeID{1}, Level: level},
		&command.NodeUp{Node: 1, Nonce: [16]byte{1}, Announcement: command.Announcement{Level: command.Level}},
	)})
	n.Epoch, _ = n.Machine.Epoch(1)
	return n
}

func encode(commands ...command.Command) (body []byte) {
	for _, c := range commands {
		body = command.Append(body, c)
	}
	return body
}

// Apply applies commands as one entry, and returns its effects.
func (n *Node) Apply(commands ...command.Command) []command.Effect {
	return n.ApplyEncoded(encode(commands...))
}

// ApplyEncoded is Apply for the body of a record.
func (n *Node) ApplyEncoded(body []byte) []command.Effect { return n.ApplyEntry(n.Now-Start, body) }

// ApplyEntry applies one entry with the given uptime in milliseconds, and a record for each body. Without bodies, it
// applies a tick.
func (n *Node) ApplyEntry(uptime int64, bodies ...[]byte) []command.Effect {
	if len(bodies) == 0 {
		return n.apply(uptime, command.Record{Body: encode(&command.Tick{})})
	}
	var records []command.Record
	for _, body := range bodies {
		n.number++
		records = append(records, command.Record{Node: 1, Epoch: n.Epoch, Number: n.number, Body: body})
	}
	return n.apply(uptime, records...)
}

// Report applies a report of the node's disk space and memory budget, and returns its effects.
func (n *Node) Report(disk command.Capacity, memory uint64) []command.Effect {
	return n.ApplyAsLeader(&command.NodeRoom{Node: 1, Disk: disk, Memory: memory})
}

// ApplyAsLeader is Apply for the commands that only the leader may propose.
func (n *Node) ApplyAsLeader(commands ...command.Command) []command.Effect {
	return n.apply(n.Now-Start, command.Record{Body: encode(commands...)})
}

// Due reports whether the machine wants a tick now.
func (n *Node) Due() bool { return n.Machine.Next().Now(n.Now, n.Now-Start) }

// Tick applies an entry that only lets the machine work, and returns its effects.
func (n *Node) Tick() []command.Effect { return n.ApplyEntry(n.Now - Start) }

func (n *Node) apply(uptime int64, records ...command.Record) []command.Effect {
	n.index++
	entry := command.AppendEntry(nil, command.EntryHeader{Wall: n.Now, Uptime: uptime, Sets: n.Machine.Clocks().Sets})
	for _, r := range records {
		entry = command.AppendRecord(entry, r)
	}
	effects, err := n.Machine.Apply(n.index, entry, n.keys, nil)
	if err == nil {
		err = n.Machine.Trim()
	}
	if err != nil {
		panic(err)
	}
	return effects
}

// Reload replaces the machine with one that is loaded from the stored keys, as a restart does.
func (n *Node) Reload() {
	from, to := state.BodyRange(0)
	m, err := state.LoadPaged(0, func(yield func(key, value []byte) bool) {
		for _, key := range slices.Sorted(maps.Keys(n.keys)) {
			if (key < string(from) || key >= string(to)) && !yield([]byte(key), n.keys[key]) {
				return
			}
		}
	}, state.Paging{Source: n.keys, CacheBytes: n.CacheBytes})
	if err != nil {
		panic(err)
	}
	n.Machine = m
}

// Message appends a stored message to dst. It returns command.ErrNoMessage if the message is gone.
func (n *Node) Message(dst []byte, inc command.Incarnation, position uint64) ([]byte, error) {
	dst, ok, err := state.ReadMessage(dst, 0, inc, position, n.keys.Get)
	if err == nil && !ok {
		err = command.ErrNoMessage
	}
	return dst, err
}

// Holds reports whether a queue throttles its senders. For incarnation 0, it reports whether any queue does.
func (n *Node) Holds(inc command.Incarnation) bool {
	throttled := n.Machine.Throttled()
	return slices.Contains(throttled, inc) || (inc == 0 && len(throttled) > 0)
}

// HoldsAt is like Holds, for the name of an address.
func (n *Node) HoldsAt(address string) bool { return n.Machine.ThrottledNames()[address] }

// HoldsTooMuch reports whether a link should get no more messages.
func (n *Node) HoldsTooMuch(conn command.ConnID, link uint32) bool {
	return n.Machine.Shortage().HoldsTooMuch(conn, link)
}

// RoomAt rates the room of an address.
func (n *Node) RoomAt(address string) command.Capacity { return n.Machine.Shortage().RoomAt(address) }

// Writable is always true, because the node has no disk.
func (*Node) Writable(int) bool { return true }

// Level returns the cluster's feature level.
func (n *Node) Level() uint32 {
	level, _ := n.Machine.Level()
	return level
}

// Owes reports whether the machine has messages left to dispatch.
func (n *Node) Owes() bool { return n.Machine.DispatchPending() }

// Browser is a browse request with the function that receives its answer.
type Browser struct {
	*state.Browser
	Done func(*command.BrowseSlice)
}

// Browse queues a request for AnswerBrowsers in place of the link's previous one. A limit of 0 only cancels that one.
func (n *Node) Browse(q command.Browse, done func(*command.BrowseSlice)) error {
	n.Browsers = slices.DeleteFunc(n.Browsers, func(b Browser) bool { return b.Local == q.Local && b.Link == q.Link })
	b, err := state.NewBrowser(q)
	if err == nil && q.Limit > 0 {
		n.Browsers = append(n.Browsers, Browser{b, done})
		n.BrowseRequests++
	}
	return err
}

// AnswerBrowsers answers the browse requests that have a result, and reports whether it did any work.
func (n *Node) AnswerBrowsers() (worked bool) {
	list := n.Browsers
	n.Browsers = nil
	for _, b := range list {
		s, _ := n.Machine.Slice(b.Browser)
		if b.Wait && s.Incarnation != 0 && len(s.Messages) == 0 {
			b.After, worked = s.Next, worked || s.More
			n.Browsers = append(n.Browsers, b)
			continue
		}
		worked = true
		b.Done(&s)
	}
	return worked
}

// Bodies counts the stored message bodies.
func (n *Node) Bodies() (count int) {
	from, to := state.BodyRange(0)
	for key := range n.keys {
		if key >= string(from) && key < string(to) {
			count++
		}
	}
	return count
}

// keys implements state.Changes and state.Source.
type keys map[string][]byte

func (k keys) Put(key, value []byte)    { k[string(key)] = bytes.Clone(value) }
func (k keys) Insert(key, value []byte) { k.Put(key, value) }
func (k keys) Delete(key []byte)        { delete(k, string(key)) }

func (k keys) DeleteRange(from, to []byte) {
	maps.DeleteFunc(k, func(key string, _ []byte) bool { return key >= string(from) && key < string(to) })
}

func (k keys) Get(key, dst []byte) ([]byte, bool, error) {
	value, ok := k[string(key)]
	return append(dst, value...), ok, nil
}

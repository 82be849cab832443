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

	keys          keys
	index, number uint64
}

// New starts a cluster at a feature level.
func New(level uint32) *Node {
	n := &Node{Machine: state.New(0), Now: Start, keys: keys{}}
	n.apply(command.Record{Body: encode(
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
func (n *Node) ApplyEncoded(body []byte) []command.Effect {
	n.number++
	return n.apply(command.Record{Node: 1, Epoch: n.Epoch, Number: n.number, Body: body})
}

// Due reports whether the machine wants a tick now.
func (n *Node) Due() bool { return n.Machine.Next().Now(n.Now, n.Now-Start) }

// Tick applies an entry that only lets the machine work, and returns its effects.
func (n *Node) Tick() []command.Effect {
	return n.apply(command.Record{Body: encode(&command.Tick{})})
}

func (n *Node) apply(r command.Record) []command.Effect {
	n.index++
	entry := command.AppendEntry(nil, command.EntryHeader{Wall: n.Now, Uptime: n.Now - Start})
	effects, err := n.Machine.Apply(n.index, command.AppendRecord(entry, r), n.keys, nil)
	if err != nil {
		panic(err)
	}
	return effects
}

// Reload replaces the machine with one that is loaded from the stored keys, as a restart does.
func (n *Node) Reload() {
	from, to := state.BodyRange(0)
	m, err := state.Load(0, func(yield func(key, value []byte) bool) {
		for _, key := range slices.Sorted(maps.Keys(n.keys)) {
			if (key < string(from) || key >= string(to)) && !yield([]byte(key), n.keys[key]) {
				return
			}
		}
	})
	if err != nil {
		panic(err)
	}
	n.Machine = m
}

// Message appends a stored message to dst. It returns command.ErrNoMessage if the message is gone.
func (n *Node) Message(dst []byte, inc command.Incarnation, position uint64) ([]byte, error) {
	dst, ok, err := state.ReadMessage(dst, 0, inc, position, func(key, dst []byte) ([]byte, bool, error) {
		value, ok := n.keys[string(key)]
		return append(dst, value...), ok, nil
	})
	if err == nil && !ok {
		err = command.ErrNoMessage
	}
	return dst, err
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

// keys implements state.Changes.
type keys map[string][]byte

func (k keys) Put(key, value []byte)    { k[string(key)] = bytes.Clone(value) }
func (k keys) Insert(key, value []byte) { k.Put(key, value) }
func (k keys) Delete(key []byte)        { delete(k, string(key)) }

func (k keys) DeleteRange(from, to []byte) {
	maps.DeleteFunc(k, func(key string, _ []byte) bool { return key >= string(from) && key < string(to) })
}

package events

import (
	"log/slog"
	"slices"
	"strconv"
)

// nodeKeys are the attributes that give a node's ID, if their value is a number.
var nodeKeys = []string{"node", "leader", "peer", "from", "to", "disk_of"}

// NameNodes makes l add the name of each node whose ID a record has, such as leader_name beside leader. names returns
// the members' names by ID. It must neither block nor log.
func (l *Log) NameNodes(names func() map[uint64]string) { l.names.Store(&names) }

// nameFor returns the name of the node that an attribute identifies, or "".
func (l *Log) nameFor(a slog.Attr) string {
	names := l.names.Load()
	if names == nil || a.Value.Kind() == slog.KindString || !slices.Contains(nodeKeys, a.Key) {
		return ""
	}
	node, _ := strconv.ParseUint(a.Value.String(), 10, 64) // no member has the ID 0
	return (*names)()[node]
}

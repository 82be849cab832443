package frontend

import (
	"hash/fnv"

	"github.com/oncemq/oncemq/internal/protocol/openwire"
)

// maxGroups limits a groupSet. ActiveMQ remembers as many for a queue.
const maxGroups = 1024

// groupSet has the message groups that a connection's consumers have met, for JMSXGroupFirstForConsumer. When it is
// full it starts over, so a message can be marked needlessly. The zero value is empty.
type groupSet map[groupKey]bool

type groupKey struct {
	consumer linkID
	hash     uint64
}

// begins records a delivery, and reports whether it is the consumer's first of its group since that was last closed.
func (s *groupSet) begins(consumer linkID, m *openwire.Message) bool {
	h := fnv.New64a()
	h.Write(m.GroupID)
	key := groupKey{consumer, h.Sum64()}
	known := (*s)[key]
	switch {
	case m.GroupSequence == -1:
		delete(*s, key)
	case known:
	case *s == nil || len(*s) == maxGroups:
		*s = groupSet{key: true}
	default:
		(*s)[key] = true
	}
	return !known
}

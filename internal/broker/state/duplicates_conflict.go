package state

import (
	"encoding/binary"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/message/bodyhash"
)

// A conflict is a message with a remembered duplicate ID and another body. It may be new work under a reused ID, or a
// repeat with a new timestamp. Skipping it could lose work, and storing it could double work, so it becomes a dead
// letter (rule C9). Until then it passes the checks of an ordinary send, so it cannot evade a limit or a quota.
//
// The address remembers each conflict like a further ID, so that its repeats are skipped.

// bodyHash is the hash of the body that came with an ID. A real one has its highest bit set.
type bodyHash uint64

const (
	anyBody      bodyHash = 0 // the ID is that of a copy, or was stored below feature level 11
	conflictBody bodyHash = 1 // the record stands for a conflict, and its idHash covers the body
)

// hashBody takes the part of a message that follows its head.
func (dt *duplicateTable) hashBody(body []byte) bodyHash {
	if !dt.cluster.has(command.BodiesAreCompared) {
		return anyBody
	}
	return bodyHash(bodyhash.Of(body) | 1<<63)
}

// checkConflict completes the check of an ID. It turns a duplicate with another body into a conflict, unless that is to
// be refused, or repeats a conflict.
func (dt *duplicateTable) checkConflict(id checkedID) checkedID {
	if !id.known || !id.differs || id.refused {
		return id
	}
	// No address has an empty name, so this is not the hash of any ID.
	id.hash = hashDuplicateID("", false, binary.BigEndian.AppendUint64(id.hash[:], uint64(id.body)))
	id.body = conflictBody
	id.returns = false // the conflict must be remembered, even if its ID came back with the transaction
	x := dt.find(id.hash)
	id.known = x != nil && dt.cluster.wall.steady()-x.at < dt.windows[x.window].retention
	return id
}

// checkAccepted checks the ID of a message whose send cannot be refused for it. a is as for checkID.
func (dt *duplicateTable) checkAccepted(a *address, name string, message []byte, accepted itineraries) checkedID {
	id := dt.checkID(a, name, message, accepted)
	id.refused = false
	return dt.checkConflict(id)
}

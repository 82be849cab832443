package command

import (
	"encoding/binary"
	"errors"
	"slices"
)

// ErrNoMessage means that a message is no longer stored.
var ErrNoMessage = errors.New("oncemq: the message is no longer stored")

// BodyConn returns the connection that a record's body belongs to, from the first field of its first command
// and without decoding the rest. It returns 0 for ConnOpen, for commands of the node itself, and for a
// malformed body.
func BodyConn(body []byte) ConnID {
	const head = 5 // the kind and the padded length; see Append
	if len(body) <= head || !Kind(body[0]).hasConn() {
		return 0
	}
	v, n := binary.Uvarint(body[head:])
	if n <= 0 {
		return 0
	}
	return ConnID(v)
}

// BodyHas reports whether a body that Append has built contains a command of one of the kinds.
func BodyHas(body []byte, kinds ...Kind) bool {
	return anyCommand(body, func(k Kind) bool { return slices.Contains(kinds, k) })
}

// BodyHasOnly reports whether all commands of a body that Append has built are of those kinds.
func BodyHasOnly(body []byte, kinds ...Kind) bool {
	return !anyCommand(body, func(k Kind) bool { return !slices.Contains(kinds, k) })
}

func anyCommand(body []byte, matches func(Kind) bool) bool {
	for len(body) > 0 {
		if matches(Kind(body[0])) {
			return true
		}
		size, n := binary.Uvarint(body[1:])
		if n <= 0 || size > uint64(len(body)-1-n) {
			return false
		}
		body = body[1+n+int(size):]
	}
	return false
}

package received

import (
	"crypto/sha256"
	"encoding/hex"
	"strings"
)

// InboxAnnotation gives a message another ID for inboxes. Unlike a duplicate ID, it never makes the broker skip the
// message. Its value is the message's own ID, a space, and the other ID. So a copy with a new ID is free of it.
const InboxAnnotation = "x-opt-oncemq-inbox-id"

// InboxID returns the ID by which an inbox knows a message with that ID and those annotations. It is empty for a part
// that cannot be told from the other parts of its message.
func InboxID(id string, annotations map[string]any) string {
	value, _ := annotations[InboxAnnotation].(string)
	if other, ok := strings.CutPrefix(value, id+" "); ok {
		return other
	}
	return id
}

// onwardMark is followed by the hash of an address or a queue that a message came from before a program passed it on.
const onwardMark = "#from-"

// CutOnward takes the last suffix off the ID of a message that a program has passed on. It returns the earlier ID, and
// the HashName of the address or the queue that the message came from.
func CutOnward(id string) (earlier, source string, found bool) {
	i := strings.LastIndex(id, onwardMark)
	if i < 0 {
		return "", "", false
	}
	return id[:i], id[strings.LastIndex(id, "-")+1:], true
}

// WithoutSuffixes returns an ID as it was before programs passed the message on.
func WithoutSuffixes(id string) string {
	id, _, _ = strings.Cut(id, onwardMark)
	return id
}

// MayBeBack reports whether a message with that ID may have been in this queue before, with another identity.
func (p Place) MayBeBack(id string) bool {
	_, wasHere := p.Notes.cut(suffixPrefix(id, p.Here))
	return p.Expired || (wasHere && strings.Contains(id, onwardMark))
}

// HashName returns the short form of an address or a queue.
func HashName(name string) string { return Hash(name, 12) }

// Hash returns the first digits of the SHA-256 of s, in hexadecimal.
func Hash(s string, digits int) string {
	sum := sha256.Sum256([]byte(s))
	return hex.EncodeToString(sum[:])[:digits]
}

package command

import (
	"fmt"
	"strconv"
	"strings"
)

// namedMark follows the prefix of a temporary address that its client has named. The state never generates it, so a
// client cannot take the name of an address that the state has named.
const namedMark = "@"

// TemporaryAddress returns the address of the temporary queue, or with Multicast the temporary topic, that a client
// calls name. Dots, repeated colons, control characters and % are percent-encoded. The address is therefore one word,
// and is never taken for a wildcard or for a subscription.
func TemporaryAddress(routing Routing, name string) string {
	address := []byte(TemporaryQueuePrefix + namedMark)
	if routing == Multicast {
		address = []byte(TemporaryTopicPrefix + namedMark)
	}
	for _, b := range []byte(name) {
		secondColon := b == ':' && address[len(address)-1] == ':'
		if b == '.' || b == '%' || b < 0x20 || b == 0x7f || secondColon {
			address = fmt.Appendf(address, "%%%02X", b)
		} else {
			address = append(address, b)
		}
	}
	return string(address)
}

// TemporaryName reverses TemporaryAddress. It returns false for an address that TemporaryAddress cannot return.
func TemporaryName(address string) (name string, ok bool) {
	if !IsNamedTemporary(address) {
		return "", false
	}
	_, rest, _ := strings.Cut(address, namedMark)
	decoded := make([]byte, 0, len(rest))
	for i := 0; i < len(rest); i++ {
		b := rest[i]
		if b == '%' && i+2 < len(rest) {
			code, _ := strconv.ParseUint(rest[i+1:i+3], 16, 8) // a bad code fails the comparison below
			b, i = byte(code), i+2
		}
		decoded = append(decoded, b)
	}
	if name = string(decoded); TemporaryAddress(TemporaryRouting(address), name) != address {
		return "", false
	}
	return name, true
}

// IsNamedTemporary reports whether an address begins like that of a temporary queue or topic that its client has named.
func IsNamedTemporary(address string) bool {
	return strings.HasPrefix(address, TemporaryQueuePrefix+namedMark) ||
		strings.HasPrefix(address, TemporaryTopicPrefix+namedMark)
}

// TemporaryRouting returns whether a temporary address is a queue or a topic.
func TemporaryRouting(address string) Routing {
	if strings.HasPrefix(address, TemporaryTopicPrefix) {
		return Multicast
	}
	return Anycast
}

// openMQTemporary begins the names that Open MQ's client gives to its temporary queues and topics.
const openMQTemporary = "temporary_destination://"

// IsUUID reports whether a name is a UUID as Java writes it.
func IsUUID(name string) bool {
	return len(name) == 36 && strings.Count(name, "-") == 4 && strings.Trim(name, "0123456789abcdef-") == ""
}

// IsGeneratedName reports whether a name is of the kind that JMS clients generate for temporary queues and topics.
func IsGeneratedName(name string) bool {
	return IsUUID(name) || strings.HasPrefix(name, openMQTemporary)
}

// ClaimedName returns the name on which the owner of a temporary address needs the create and consume permissions, or
// "" if there is none. allows reports the owner's permissions.
//
// The core protocol reaches a temporary address by its bare name, so the owner gets what others send to that name.
// Generated names are free. So is an address that the owner may send to followed by a dot and a UUID, which is how
// ClientRequestor names its reply queue.
func ClaimedName(address string, allows func(Permission, string) bool) string {
	name, ok := TemporaryName(address)
	if !ok || IsGeneratedName(name) {
		return ""
	}
	if dot := strings.LastIndexByte(name, '.'); dot > 0 && IsUUID(name[dot+1:]) && allows(PermSend, name[:dot]) {
		return ""
	}
	return name
}

package command

import (
	"strings"

	"github.com/oncemq/oncemq/internal/broker/pattern"
)

// deadEventsPrefix begins the names of the dead-letter queues of event subscriptions.
const deadEventsPrefix = DeadLetterPrefix + EventsPrefix

// PolicyApplies reports whether a policy with that pattern applies to an address at a feature level. The address may
// be the name of a wildcard subscription. A dead-letter queue follows only patterns that begin with DLQ., because a
// limit meant for all queues would otherwise discard dead letters too.
//
// With PolicyWithinGrant, a policy applies only to addresses that a grant with the same pattern covers. Before, the *
// of a policy also matches the word # of a wildcard subscription, and a leading wildcard also matches $events.
func PolicyApplies(level uint32, policy, address string) bool {
	switch {
	case isDeadLetterQueue(address) && !isDeadLetterQueue(policy):
		return false
	case !PolicyWithinGrant.In(level):
		return pattern.Match(policy, address)
	}
	return covers(policy, address)
}

// CutSubscription splits the pattern of a policy into that of the addresses and the name of a subscription. A pattern
// without :: is returned as it is.
func CutSubscription(policy string) (addresses, subscription string) {
	addresses, subscription, _ = strings.Cut(policy, "::")
	return addresses, subscription
}

func isDeadLetterQueue(name string) bool {
	return len(name) > len(DeadLetterPrefix) && strings.HasPrefix(name, DeadLetterPrefix)
}

// covers is pattern.Covers, except that no wildcard reaches the broker's own names.
func covers(p, address string) bool {
	return isBrokerName(p) == isBrokerName(address) && pattern.Covers(p, address)
}

func isBrokerName(name string) bool {
	return strings.HasPrefix(name, "$") || strings.HasPrefix(name, deadEventsPrefix)
}

// grantCovers reports whether a grant with pattern p reaches an address, or all addresses of a pattern.
//
// A dead-letter queue holds the messages of another address. A pattern that does not begin with DLQ. therefore
// reaches it only if it covers that address too: *.orders must not open DLQ.orders.
func grantCovers(p, address string) bool {
	origin, dead := strings.CutPrefix(address, DeadLetterPrefix)
	switch {
	case !dead || strings.HasPrefix(p, DeadLetterPrefix):
		return covers(p, address)
	case strings.HasPrefix(origin, EventsPrefix):
		return covers(p, origin)
	}
	return pattern.Covers(p, origin) && covers(p, address)
}

// grantCoversAtLevel2 is grantCovers without the rules for dead-letter queues. Entries of level 2 depend on it.
func grantCoversAtLevel2(p, address string) bool {
	return strings.HasPrefix(p, "$") == strings.HasPrefix(address, "$") && pattern.Covers(p, address)
}

package adminapi

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/pattern"
)

// AtRisk estimates how many of an address's stored messages may be dropped if the policies before are replaced by
// those after: by a ring's limit, a shorter TTL, or a new last-value key. It is meant for a warning, and errs on the
// high side because it does not look at the messages. q may also be a history.
func AtRisk(q *Queue, before, after []Policy) uint64 {
	address, isHistory := command.CutHistory(q.Name)
	was, now := settingsFor(address, before), settingsFor(address, after)
	if isHistory {
		return recordsAtRisk(q, was, now)
	}
	lowered := func(name string) bool {
		return now.number(name) != 0 && (was.number(name) == 0 || now.number(name) < was.number(name))
	}
	// ringLimit returns the named limit if the change turns the address into a ring or shrinks its ring, and
	// otherwise 0.
	ringLimit := func(name string) uint64 {
		if now.text("when-full") == "ring" && (was.text("when-full") != "ring" || lowered(name)) {
			return now.number(name)
		}
		return 0
	}
	switch key := now.text("last-value-key"); {
	case key != "" && key != was.text("last-value-key"),
		now.text("expiry-address") == "" && (lowered("default-ttl") || lowered("max-ttl")),
		ringLimit("max-bytes") != 0 && q.Bytes > ringLimit("max-bytes"):
		return q.Depth
	case ringLimit("max-messages") != 0:
		return q.Depth - min(q.Depth, ringLimit("max-messages"))
	}
	return 0
}

// MayDrop reports whether the change of policies may drop messages if the addresses are full enough. It is for a caller
// that may not view them.
func MayDrop(before, after []Policy) bool {
	return slices.ContainsFunc(after, func(p Policy) bool {
		name := strings.NewReplacer("*", "x", "#", "x").Replace(p.Pattern)
		return AtRisk(&Queue{Name: name, Depth: math.MaxUint64, Bytes: math.MaxUint64}, before, after) > 0
	})
}

// RoomBeforeLoss returns how many messages can arrive at an address with those settings and that depth before it may
// drop some. displaces is false if it never does.
func RoomBeforeLoss(origins []Origin, depth uint64) (room uint64, displaces bool) {
	s := Settings{}
	for _, o := range origins {
		s[o.Setting] = o.Value
	}
	isRing, limit := s.text("when-full") == "ring", s.number("max-messages")
	if s.text("last-value-key") != "" || (isRing && s.number("max-bytes") != 0) {
		return 0, true
	}
	return limit - min(limit, depth), isRing && limit != 0
}

// settingsFor merges the policies that match an address. The more specific pattern wins.
func settingsFor(address string, policies []Policy) Settings {
	matching := slices.DeleteFunc(slices.Clone(policies), func(p Policy) bool {
		return !command.PolicyApplies(command.Level, p.Pattern, address)
	})
	slices.SortFunc(matching, func(a, b Policy) int { return pattern.Compare(a.Pattern, b.Pattern) })
	merged := Settings{}
	for _, p := range matching {
		maps.Copy(merged, p.Settings)
	}
	return merged
}

func (s Settings) text(name string) string {
	if s[name] == nil {
		return ""
	}
	return fmt.Sprint(s[name])
}

// number is 0 for a setting that is absent.
func (s Settings) number(name string) uint64 {
	n, _ := strconv.ParseFloat(s.text(name), 64) // ParsePolicy has checked it; settings are at most 2^53
	return uint64(n)
}

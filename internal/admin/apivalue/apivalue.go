// Package apivalue has the values that package admin shares with the packages below it, replay and trace. It converts
// between their form in the admin API and their form in the state. It must not know about HTTP.
package apivalue

import (
	"fmt"
	"regexp"
	"strconv"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/input"
	"github.com/oncemq/oncemq/internal/message/selector"
)

var nameForm = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,99}$`)

// IsName reports whether text may name a bridge, a secret, a route or a replay.
func IsName(text string) bool { return nameForm.MatchString(text) }

// Time converts ms since 1970 to a time in UTC, and 0 to the zero time.
func Time(ms int64) time.Time {
	if ms == 0 {
		return time.Time{}
	}
	return time.UnixMilli(ms).UTC()
}

// ParseTimeOrAge returns ms since 1970, which are 0 only for an empty text.
func ParseTimeOrAge(text string, now int64) (int64, error) {
	if text == "" {
		return 0, nil
	}
	if age, ok := input.Age(text); ok {
		return max(1, now-age.Milliseconds()), nil
	}
	at, err := input.ZonedMoment(text, time.UnixMilli(now).UTC())
	if err != nil {
		return 0, fmt.Errorf("%.60q: %w", text, err)
	}
	return min(max(1, at.UnixMilli()), command.MaxWall-1), nil
}

// ParseSubscriptionID returns 0 for an empty text.
func ParseSubscriptionID(text string) (uint64, error) {
	id, err := strconv.ParseUint(text, 16, 64)
	if text != "" && (err != nil || id == 0) {
		return 0, fmt.Errorf("subscription %.60q: want an ID from the list of subscriptions", text)
	}
	return id, nil
}

// EncodeSelector returns a selector in the form that commands carry, or nil for an empty text.
func EncodeSelector(text string) ([]byte, error) {
	if text == "" {
		return nil, nil
	}
	parsed, err := selector.Parse(text)
	if err != nil {
		return nil, err
	}
	return parsed.AppendTo(nil), nil
}

//go:build !linux

package cli

// relaxTimers does nothing, because only Linux has a timer slack.
func relaxTimers() {}

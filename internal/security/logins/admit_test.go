package logins

import (
	"testing"
	"time"
)

func TestRolesThatAWrongClockHasDatedCanStillChange(t *testing.T) {
	now := time.UnixMilli(1_800_000_000_000)
	id := Identity{Name: "ldap:anna"}
	for ahead, replaced := range map[time.Duration]bool{-time.Second: true, time.Second: false, 72 * time.Hour: true} {
		old := record{exists: true, roles: []string{"admin"}, asOfMillis: now.Add(ahead).UnixMilli()}
		put := id.update(old, now, now)
		if got := put != nil && put.AsOf >= old.asOfMillis; got != replaced {
			t.Errorf("roles dated %v ahead: replaced is %v, want %v", ahead, got, replaced)
		}
	}
}

package command

import "testing"

// A released node stops at a setting that it does not know, so each must have the level of its first release.
func TestEachSettingHasItsRowAndItsLevel(t *testing.T) {
	firstOfLevel := map[Setting]uint32{
		MaxMessages: Level1, StampSender: Level5, QueueOf: Level6, SubscriptionExpiry: Level8, Groups: Level9,
		StallTime + 1: Level11, MaxRate: Level12,
	}
	var want uint32
	for s := MaxMessages; s < settingEnd; s++ {
		want = max(want, firstOfLevel[s])
		put := PolicyPut{Values: []PolicyValue{{Setting: s}}}
		if got := LevelOf(&put); s.Info().Setting != s || got != want {
			t.Errorf("setting %d has the row %+v and needs level %d, want %d", s, s.Info(), got, want)
		}
	}
}

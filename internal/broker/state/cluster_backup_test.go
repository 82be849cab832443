package state

import (
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// backupOf returns the record of a backup that began age ms ago.
func backupOf(b *testBroker, age int64) *command.BackupRecord {
	id, timeline, _ := b.m.Cluster()
	return &command.BackupRecord{Request: 1, Cluster: id, Timeline: uint64(timeline), Created: b.wall - age}
}

func TestBackupAgeIsThatOfTheNewestOwnBackup(t *testing.T) {
	const hour = 3_600_000
	b := newBroker(t)
	wantHours := func(when string, want int64) {
		t.Helper()
		if age, ok := b.m.BackupAge(b.wall); ok != (want > 0) || age/hour != want {
			t.Fatalf("%s: the age is %d ms, %t; want %d hours", when, age, ok, want)
		}
	}
	foreign := backupOf(b, 0)
	foreign.Cluster[0]++
	otherTimeline := backupOf(b, 0)
	otherTimeline.Timeline++
	for _, c := range []*command.BackupRecord{foreign, otherTimeline, backupOf(b, -hour), backupOf(b, b.wall+hour)} {
		b.do(1, c)
		if b.one(command.EffectCluster).Refusal == nil {
			t.Errorf("%+v was accepted", c)
		}
	}
	wantHours("after refusals", 0)
	b.do(1, backupOf(b, 2*hour))
	b.do(2, backupOf(b, 5*hour))
	wantHours("after an older backup", 2)
	b.wall += hour
	wantHours("in an idle cluster", 3)
	b.do(1, &command.SetTime{Wall: b.wall - 100*hour})
	b.wall -= 100 * hour
	wantHours("after the clock was set back", 3)
	b.do(1, backupOf(b, hour))
	wantHours("after a newer backup", 1)
}

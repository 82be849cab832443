package diskspace

import (
	"errors"
	"strings"
	"testing"
)

const mib = 1 << 20

func TestPlanFollowsTheDiskAndTheSettings(t *testing.T) {
	for _, c := range []struct {
		name                   string
		disk, reserve, segment int64
		want                   [3]int64 // headroom, reserve and segment in MiB
	}{
		{"large disk", 1 << 40, 0, 0, [3]int64{768, 256, 64}},
		{"unknown disk", 0, 0, 0, [3]int64{768, 256, 64}},
		{"small disk", 1800 * mib, 0, 0, [3]int64{300, 100, 14}},
		{"smallest disk", 240 * mib, 0, 0, [3]int64{80, 26, 1}},
		{"old directory on a smaller one", 90 * mib, 0, 0, [3]int64{30, 10, 1}},
		{"small reserve", 512 * mib, 2 * mib, 0, [3]int64{80, 2, 4}},
		{"small reserve and large segments", 1 << 40, 2 * mib, 0, [3]int64{256, 2, 64}},
		{"large reserve", 1 << 40, 1024 * mib, 0, [3]int64{3072, 1024, 64}},
	} {
		p := NewPlan(c.disk, c.reserve, c.segment)
		if got := [3]int64{p.Headroom / mib, p.Reserve / mib, p.Segment / mib}; got != c.want {
			t.Errorf("%s: %v, want %v", c.name, got, c.want)
		}
	}
}

func TestHeadroomHoldsTheLargestMessageAndCompaction(t *testing.T) {
	for disk := int64(240 * mib); disk < 1<<44; disk += disk / 7 {
		for _, reserve := range []int64{0, mib, disk / 50} {
			p := NewPlan(disk, reserve, 0)
			if p.Check("/data") != nil || p.Headroom-p.logFloor() < 64*mib || p.logFloor() < 16*p.Table ||
				p.Headroom-p.compactionFloor() < 56*p.Table || p.Table > 8*mib {
				t.Fatalf("%+v", p)
			}
		}
	}
}

func TestTooSmallDiskIsNamedWithItsRemedy(t *testing.T) {
	for want, p := range map[string]Plan{
		"disk of 200 MiB, and a node needs 240 MiB": NewPlan(200*mib, 0, 0),
		"needs 1200 MiB":                       NewPlan(1024*mib, 300*mib, 0),
		"or lower disk-reserve or log-segment": NewPlan(1024*mib, 0, 128*mib),
	} {
		if err := p.Check("/data"); !errors.Is(err, ErrTooSmall) || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
}

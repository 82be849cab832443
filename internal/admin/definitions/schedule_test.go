package definitions

import (
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
)

func TestChangesOfSchedules(t *testing.T) {
	have := &File{
		Queues:    []string{"a"},
		Schedules: map[string]adminapi.ScheduleSpec{"old": {To: "a", Cron: "0 2 * * *", Zone: "UTC", Body: "{}"}},
		found:     map[string]adminapi.Queue{"a": {Name: "a", Kind: "queue"}},
	}
	for file, want := range map[string]string{
		"old: {to: a, cron: ' 0  2 * * * '}":                  "",
		"old: {to: a, cron: 0 2 * * *, body: '{}'}":           "",
		"old: {to: a, cron: 0 2 * * *, properties: {n: 1}}":   "update old",
		"new: {to: a, cron: 0 2 * * *}":                       "remove old, add new",
		"old: {to: b, cron: 0 2 * * *}":                       `line 2: schedule old: there is no "b"`,
		"old: {to: a, cron: 0 2 * * *, body: '{\"a\": 1'}":    "begins like JSON",
		"old: {to: a, cron: 0 2 * * *, timezone: Asia/Tokyo}": `no key "timezone"`,
		"old: {to: a, cron: 0 2 * * *, body: {a: 1}}":         "in quotes",
		"old:\n    to: a\n    cron: */5 * * * *":              "in quotes",
		"old: {to: a}":                                        "needs both",
	} {
		parsed, err := Parse([]byte("schedules:\n  " + file))
		var changes []Change
		if err == nil {
			changes, _, err = Diff(have, parsed, true)
		}
		var steps []string
		for _, change := range changes {
			steps = append(steps, change.Action+" "+change.Name)
		}
		if got := strings.Join(steps, ", "); (err == nil && got != want) ||
			(err != nil && (want == "" || !strings.Contains(err.Error(), want))) {
			t.Errorf("%s: got %q and %v, want %q", file, got, err, want)
		}
	}
}

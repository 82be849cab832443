package suites

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

func TestOnlyWatermillsOwnRaceIsExcused(t *testing.T) {
	t.Parallel()
	const race = `FAIL TestPubSub/TestReconnect 18.59s
    server restarted
    12:00:00 all messages (10000/10000) received in bulk read after 18s
        test_asserts.go:47: id's count is different: received: 10000, sent: 9999
        test_asserts.go:54: received different messages ID's, missing: [], extra [a]
13 passed, 1 failed, 2 skipped
`
	for name, output := range map[string]string{
		"the race":             race,
		"a lost message":       strings.Replace(race, "missing: []", "missing: [b]", 1),
		"too few messages":     strings.Replace(race, "all messages (10000", "not all messages (9999", 1),
		"a restart that fails": strings.Replace(race, "server restarted", "test_pubsub.go:1209: exit status 1", 1),
		"another failed test":  "FAIL TestPubSub/TestNoAck 1s\n" + race,
	} {
		file := filepath.Join(t.TempDir(), "output")
		if err := os.WriteFile(file, []byte(output), 0o600); err != nil {
			t.Fatal(err)
		}
		err := exec.CommandContext(t.Context(), "./watermill-race.sh", file).Run()
		if excused := err == nil; excused != (output == race) {
			t.Errorf("%s: excused is %t (%v)", name, excused, err)
		}
	}
}

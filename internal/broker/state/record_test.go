package state

import (
	"bytes"
	"compress/gzip"
	"flag"
	"fmt"
	"os"
	"runtime/debug"
	"strings"
	"sync"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// Random commands rarely exercise features such as last-value queues, redelivery delays or joining nodes. This
// package's tests do, so each release also records a second log, from every testBroker that a test drives.

var recordScenarios = flag.String("scenarios", "", "the file that takes a recorded log of all tests that ran")

// maxScenario leaves out the tests of large volumes, which would add size but no behaviour.
const maxScenario = 96 << 10

var scenarios struct {
	mu   sync.Mutex
	data []byte
}

func TestMain(m *testing.M) {
	debug.SetGCPercent(400) // the twins and their dumps are much garbage beside a small heap
	code := m.Run()
	if code == 0 && *recordScenarios != "" {
		data := append(putUint([]byte(recordingHeader), command.Level), scenarios.data...)
		if err := writeRecording(*recordScenarios, data); err != nil {
			fmt.Fprintln(os.Stderr, err)
			code = 1
		}
	}
	os.Exit(code)
}

// scenarioRecording returns the recording for a test's broker, or nil if nothing is being recorded.
func scenarioRecording(t testing.TB) *recording {
	if *recordScenarios == "" || strings.HasPrefix(t.Name(), "Fuzz") || strings.HasPrefix(t.Name(), "TestChaos") {
		return nil
	}
	rec := &recording{}
	rec.add(itemName, 0, []byte(t.Name()))
	rec.add(itemBegin, 0, nil)
	t.Cleanup(func() {
		if len(rec.data) > maxScenario {
			return
		}
		// A test that changes the machine directly, instead of through entries, can't be replayed.
		if _, err := replayEntries(rec.data); err != nil {
			t.Logf("not recorded: %v", err)
			return
		}
		scenarios.mu.Lock()
		defer scenarios.mu.Unlock()
		scenarios.data = append(scenarios.data, rec.data...)
	})
	return rec
}

// limitsOf lists the limits that tests lower, in the order in which itemLimits stores them.
func limitsOf(m *Machine) []*int {
	return []*int{
		&m.entry.maxSteps, &m.entry.minSteps, &m.backlog.maxGroups, &m.senders.maxLost, &m.sessions.maxPerUser,
		&m.duplicates.maxWindows, &m.backlog.busyMessages,
	}
}

// noteLimits records the machine's limits if they have changed.
func (t *recording) noteLimits(m *Machine) {
	if t == nil {
		return
	}
	var now []byte
	for _, limit := range limitsOf(m) {
		now = putUint(now, uint64(*limit))
	}
	if !bytes.Equal(now, t.limits) {
		t.limits = now
		t.add(itemLimits, 0, now)
	}
}

func writeRecording(path string, data []byte) error {
	var b bytes.Buffer
	w, err := gzip.NewWriterLevel(&b, gzip.BestCompression)
	if err != nil {
		return err
	}
	if _, err := w.Write(data); err != nil {
		return err
	}
	if err := w.Close(); err != nil {
		return err
	}
	return os.WriteFile(path, b.Bytes(), 0o666)
}

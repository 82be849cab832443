package demo

import (
	"bytes"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/localcluster"
)

func plan(seed uint64, n int) (es []event) {
	s := newSchedule(seed, 3*time.Second, 5*time.Second)
	for range n {
		es = append(es, s.next())
	}
	return es
}

func TestScheduleFollowsTheSeed(t *testing.T) {
	if !reflect.DeepEqual(plan(1, 100), plan(1, 100)) {
		t.Error("one seed gave two schedules")
	}
	if reflect.DeepEqual(plan(1, 100), plan(2, 100)) {
		t.Error("two seeds gave one schedule")
	}
}

// This guarantees at least 10 events and 6 kills in a minute, whatever the seed.
func TestScheduleHasEveryKindInEveryRound(t *testing.T) {
	for seed := range uint64(50) {
		count := map[eventKind]int{}
		for _, e := range plan(seed, len(eventMix)) {
			count[e.kind]++
			if e.after < 3*time.Second || e.after >= 5*time.Second {
				t.Fatalf("seed %d: %v between events, want 3 s to 5 s", seed, e.after)
			}
		}
		if count[killLeader] != 3 || count[killWorkersNode] != 2 || count[killFollower] != 1 || count[pauseNode] != 2 {
			t.Fatalf("seed %d: %v", seed, count)
		}
	}
}

func TestStopwatch(t *testing.T) {
	var s stopwatch
	at := func(ms int) time.Time { return time.Unix(1000, 0).Add(time.Duration(ms) * time.Millisecond) }
	s.start(watchFailover, at(100), anyWorker)
	s.start(watchWorkersNode, at(100), 1)
	s.committed(0, at(90), at(150)) // sent before the signal, so it ends no measurement
	if got := s.times(watchFailover, at(150)); got != (Millis{1, 50, 50, 50}) {
		t.Errorf("still running: %+v, want the 50 ms so far", got)
	}
	s.committed(0, at(300), at(350)) // ends the leader's measurement, but not worker 1's
	s.committed(1, at(400), at(600))
	s.committed(1, at(600), at(700)) // no measurement is running
	s.start(watchFailover, at(1000), anyWorker)
	s.committed(2, at(1000), at(1100))
	if got, want := s.times(watchFailover, at(5000)), (Millis{2, 100, 250, 250}); got != want {
		t.Errorf("failover %+v, want %+v", got, want)
	}
	if got, want := s.times(watchWorkersNode, at(5000)), (Millis{1, 500, 500, 500}); got != want {
		t.Errorf("worker's node %+v, want %+v", got, want)
	}
	if got := s.last(); got != 100*time.Millisecond {
		t.Errorf("last failover %v, want 100 ms", got)
	}
}

func TestRecordSurvivesEncoding(t *testing.T) {
	r := record{id: OrderID{Producer: 3, Number: 12345}, amount: -77, worker: 2, receipt: 9}
	got, err := readRecord(r.message())
	if err != nil || got != r {
		t.Errorf("got %+v, %v; want %+v", got, err, r)
	}
	m := r.message()
	m.Data = []byte("something else")
	if _, err := readRecord(m); err == nil {
		t.Error("read what isn't a record")
	}
}

// The test fixes the keys and their order in the last line of --json.
func TestResultHasExactlyTheDocumentedKeys(t *testing.T) {
	got, _ := json.Marshal(Result{Kills: 1, Failover: Millis{1, 2, 3, 4}})
	times := `{"n":0,"min":0,"median":0,"max":0}`
	want := `{"kills":1,"pauses":0,"sent":0,"committed":0,"rolled_back":0,"unknown":0,` +
		`"lost":0,"duplicated":0,"dead_lettered":0,` +
		`"order_violations":0,"ledger_sum":0,"failover_ms":{"n":1,"min":2,"median":3,"max":4},"client_node_failover_ms":` +
		times + `,"pause_ms":` + times + `}`
	if string(got) != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestUnknownLostAndStuckRunsFail(t *testing.T) {
	for _, tc := range []struct {
		name  string
		off   bool
		setUp func(*Checker)
		err   error
		fails bool
		want  string
	}{
		{name: "faultless"},
		{name: "unknown", setUp: func(c *Checker) { c.SawUnknown() }, fails: true, want: "UNKNOWN 1"},
		{name: "unknown with safety off", off: true, setUp: func(c *Checker) { c.SawUnknown() }},
		{
			name: "lost", setUp: func(c *Checker) { c.Sending(OrderID{Number: 1}); c.Sent(OrderID{Number: 1}, Done) },
			fails: true, want: "LOST order 1/1",
		},
		{name: "stuck", err: errors.New("queue orders was not emptied"), fails: true, want: "not emptied"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			d := &Demo{cfg: Config{SafetyOff: tc.off}, checker: NewChecker(1, 1)}
			if tc.setUp != nil {
				tc.setUp(d.checker)
			}
			faults := &bytes.Buffer{}
			_, err := d.conclude(tc.err, faults)
			if errors.Is(err, ErrCheck) != tc.fails || (err != nil) != tc.fails || !strings.Contains(faults.String(), tc.want) {
				t.Errorf("%v, faults %q", err, faults)
			}
		})
	}
}

func TestWrongConfigNamesTheFlag(t *testing.T) {
	good := Config{Duration: time.Minute, Rate: 1000, KillMin: 3 * time.Second, KillMax: 5 * time.Second}
	if err := good.Validate(); err != nil {
		t.Fatal(err)
	}
	for flag, set := range map[string]func(*Config){
		"nodes":      func(c *Config) { c.Nodes = 4 },
		"duration":   func(c *Config) { c.Duration = 0 },
		"rate":       func(c *Config) { c.Rate = 0 },
		"kill-every": func(c *Config) { c.KillMin, c.KillMax = 5*time.Second, 3*time.Second },
	} {
		c := good
		set(&c)
		if err := c.Validate(); !errors.Is(err, ErrConfig) || !strings.Contains(err.Error(), "--"+flag) ||
			!strings.Contains(err.Error(), "allowed") {
			t.Errorf("%s: %v", flag, err)
		}
	}
}

func TestParseKillEvery(t *testing.T) {
	if low, high, err := ParseKillEvery("3s-5s"); err != nil || low != 3*time.Second || high != 5*time.Second {
		t.Error(low, high, err)
	}
	if low, high, err := ParseKillEvery("4s"); err != nil || low != 4*time.Second || high != 4*time.Second {
		t.Error(low, high, err)
	}
	for _, text := range []string{"3 s - 1 minute", ` "3s-1m" `, "3000ms-60 seconds"} {
		if low, high, err := ParseKillEvery(text); err != nil || low != 3*time.Second || high != time.Minute {
			t.Errorf("%q: %v, %v, %v", text, low, high, err)
		}
	}
	for _, bad := range []string{"", "3-5", "3s-", "-3s", "soon"} {
		if _, _, err := ParseKillEvery(bad); !errors.Is(err, ErrConfig) {
			t.Errorf("%q: %v", bad, err)
		}
	}
}

func TestMakeDir(t *testing.T) {
	base := t.TempDir()
	fresh := filepath.Join(base, "new")
	dir, remove, err := makeDir(fresh)
	if err != nil || dir != fresh {
		t.Fatal(dir, err)
	}
	if err := os.WriteFile(filepath.Join(dir, "node1.log"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, _, err := makeDir(fresh); !errors.Is(err, ErrConfig) {
		t.Errorf("a directory with something in it: %v", err)
	}
	if err := remove(); err != nil {
		t.Error(err)
	}
	if _, err := os.Stat(fresh); !os.IsNotExist(err) {
		t.Errorf("not removed: %v", err)
	}
}

func TestEventsHitOneNodeOfThreeAndEveryPairOfFive(t *testing.T) {
	for size, want := range map[int]int{3: 3, 5: 10} {
		var all []*localcluster.Node
		for id := range size {
			all = append(all, &localcluster.Node{ID: id + 1})
		}
		sets := map[int]bool{}
		for pick := range 100 {
			victims := largestMinority(all, all[pick%size], pick)
			if len(victims) != size/2 || size == 5 && victims[0] == victims[1] {
				t.Fatalf("%d nodes, pick %d: %d victims, or one twice", size, pick, len(victims))
			}
			sets[1<<victims[0].ID|1<<victims[len(victims)-1].ID] = true
		}
		if len(sets) != want {
			t.Errorf("%d nodes: %d different sets of victims, want %d", size, len(sets), want)
		}
	}
}

func TestLastFailoverIsThatOfTheNewestFault(t *testing.T) {
	var s stopwatch
	at := time.Unix(1000, 0)
	for i, kind := range []watchKind{watchPause, watchIsolation, watchFailover} {
		at = at.Add(time.Minute)
		want := time.Duration(i+1) * time.Second
		s.startFor(kind, at, hit{leads: true})
		s.committed(0, at, at.Add(want))
		if got := s.last(); got != want {
			t.Errorf("kind %d: %v, want %v", kind, got, want)
		}
	}
}

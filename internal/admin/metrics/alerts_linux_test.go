package metrics

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/refused"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

const root = "../../../"

// scrapeProblems adds a blocked row that is as old as the first problem.
func scrapeProblems(t *testing.T, problems ...state.Problem) string {
	w := httptest.NewRecorder()
	s := &State{problems: problems, stallTime: 5 * time.Minute}
	n := &Node{}
	n.Server.Blocked = []refused.Blocked{{Address: "blocked", Age: time.Duration(problems[0].Age) * time.Second}}
	New().Serve(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/metrics", nil), n, s)
	return w.Body.String()
}

func problem(kind state.ProblemKind, queue string, age, stopped uint64) state.Problem {
	return state.Problem{
		Kind: kind, Address: queue, Age: age, Holders: []state.Holder{{}}, Backlog: &state.Backlog{Stopped: stopped},
	}
}

// problemKinds reads the kinds from their declarations, so that a new one cannot be forgotten here.
func problemKinds(t *testing.T) (all []state.ProblemKind) {
	source, err := os.ReadFile(root + "internal/broker/state/watch_problem.go")
	testkit.Must(t, err)
	for _, m := range regexp.MustCompile(`ProblemKind = "(.+)"`).FindAllSubmatch(source, -1) {
		all = append(all, state.ProblemKind(m[1]))
	}
	return all
}

// Each kind of entry begins at minute 0 in a queue of its name. Promtool runs the shipped rules on the node's metrics.
func TestEveryKindOfEntryRaisesAnAlertInTime(t *testing.T) {
	t.Setenv("PATH", os.Getenv("PATH")+":"+must(filepath.Abs(root+".cache/bin")))
	testkit.CheckoutOnly(t)
	if _, err := exec.LookPath("promtool"); err != nil {
		testkit.Lacks(t, "make setup installs promtool")
	}
	const minutes = 22
	kinds := problemKinds(t)
	headStart := map[state.ProblemKind]uint64{state.ProblemPaused: 41} // in minutes
	values := map[string][]string{}
	sample := regexp.MustCompile(`(?m)^(oncemq_(?:attention|stall|outbox).*) (.+)$`)
	for minute := range uint64(minutes) {
		problems := []state.Problem{problem(state.ProblemBehind, "stopped", 60*minute, 60*minute)}
		problems = append(problems, problem(state.ProblemPaused, "short pause", 60*(minute+38), 0))
		for _, kind := range kinds {
			problems = append(problems, problem(kind, string(kind), 60*(minute+headStart[kind]), 0))
		}
		text := scrapeProblems(t, problems...)
		for _, m := range sample.FindAllStringSubmatch(text, -1) {
			if values[m[1]] == nil {
				values[m[1]] = strings.Fields(strings.Repeat("_ ", minutes))
			}
			values[m[1]][minute] = m[2]
		}
	}
	type object = map[string]any
	var input []object
	for series, each := range values {
		input = append(input, object{"series": series, "values": strings.Join(each, " ")})
	}
	firing := func(selector string, queues ...state.ProblemKind) object {
		var samples []object
		for _, queue := range queues {
			samples = append(samples, object{"labels": fmt.Sprintf("{queue=%q}", queue), "value": 1})
		}
		expr := `max by (queue) (ALERTS{alertstate="firing", queue!="", ` + selector + `})`
		return object{"expr": expr, "eval_time": fmt.Sprint(minutes-1, "m"), "exp_samples": samples}
	}
	file := filepath.Join(t.TempDir(), "test.yaml")
	testkit.Must(t, os.WriteFile(file, must(json.Marshal(object{
		"rule_files": []string{must(filepath.Abs(root + "packaging/watch/alerts.yaml"))},
		"tests": []object{{"interval": "1m", "input_series": input, "promql_expr_test": []object{
			firing(`alertname!="OncemqWorkStopped"`, append(kinds, "stopped", "blocked")...),
			firing(`alertname="OncemqWorkStopped", severity="critical"`, "stopped"),
		}}},
	})), 0o600))
	if out, err := exec.CommandContext(t.Context(), "promtool", "test", "rules", file).CombinedOutput(); err != nil {
		t.Errorf("%v: %s", err, out)
	}
}

func TestLostAndStoppedWorkNeitherHideOtherEntriesNorAreHidden(t *testing.T) {
	var problems []state.Problem
	for i := range maxListed {
		problems = append(problems, problem(state.ProblemBehind, fmt.Sprint("old", i), 7200, 0))
	}
	text := scrapeProblems(t, append(problems,
		problem(state.ProblemLosing, "lossy", 0, 0), problem(state.ProblemBehind, "halted", 600, 600))...)
	if n := strings.Count(text, "\noncemq_attention{"); n != maxListed+2 || !strings.Contains(text, `reason="stopped"`) {
		t.Errorf("%d entries have metrics, want %d, of which one has stopped", n, maxListed+2)
	}
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

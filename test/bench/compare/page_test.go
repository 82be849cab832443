package main

import (
	"encoding/json"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/cli/bench"
)

func runs(all ...int64) (runs []run) {
	for _, v := range all {
		runs = append(runs, run{Result: bench.Result{PerS: float64(v), Max: v}})
	}
	return runs
}

func TestTargetsAreMetOrMissedByTheMedianRatio(t *testing.T) {
	we, they := runs(20, 30, 40), runs(10, 10, 80)
	for want, x := range map[string]target{
		"2.00 (0.50–3.00) | ≥ 2 | met |":  {work: "W1", figure: "rate", ratio: 2},
		"≥ 2.1 | **missed** |":            {work: "W1", figure: "rate", ratio: 2.1},
		"≤ 1 | **missed**; **we lose** |": {work: "W1", figure: "gap", ratio: 1},
		"0.50 | ≤ 1 | met |":              {work: "W1", figure: "worst gap", ratio: 1},
	} {
		if got := x.judge(we, they); !strings.Contains(got, want) {
			t.Errorf("%s, want %s", got, want)
		}
	}
	they[0].Errors = 1
	if !strings.Contains(targets[2].judge(we, they), "void") {
		t.Error("a peer that failed was beaten")
	}
}

func TestSummaryClaimsALeadOnlyIfEveryRoundHadIt(t *testing.T) {
	for _, c := range []struct {
		figure, want string
		they         []run
	}{
		{"rate", "ahead", runs(10, 10, 10)},
		{"rate", "level", runs(10, 10, 80)},
		{"rate", "**behind**", runs(10, 80, 80)},
		{"gap", "ahead", runs(80, 80, 80)},
		{"gap", "level", runs(10, 80, 80)},
		{"gap", "**behind**", runs(10, 10, 80)},
	} {
		if got := rank(runs(20, 30, 40), c.they, c.figure); got != c.want {
			t.Errorf("%s of 20, 30, 40 against %v: %s, want %s", c.figure, values(c.they, "rate"), got, c.want)
		}
	}
}

func TestRatiosLeaveOutARoundInWhichThePeerFinishedNothing(t *testing.T) {
	if got, want := spread(ratios(runs(20, 30, 40), runs(10, 0, 10), "rate")), "3.00 (2.00–4.00)"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func storedResults(t *testing.T) *results {
	t.Helper()
	var r results
	if err := json.Unmarshal(must(os.ReadFile("../../../"+*out+"/results.json")), &r); err != nil {
		t.Fatal(err)
	}
	return &r
}

func TestPageChartAndReadmeMatchTheStoredResults(t *testing.T) {
	r := storedResults(t)
	for file, want := range map[string]string{
		manualPage + ".md":           r.page(),
		manualPage + "/" + chartFile: r.chart(),
		"README.md":                  must(r.readme(read("../../../README.md"))),
	} {
		if read("../../../"+file) != want {
			t.Errorf("%s is out of date: run make compare PEERS= COMPARE=\"-parts none\"", file)
		}
	}
}

func TestReadmeFollowsNewResults(t *testing.T) {
	r := results{Runs: map[string]map[string][]run{"S3/tls": {ours: runs(1234), rabbit: runs(1234567)}}}
	got := must(r.readme(read("../../../README.md")))
	for _, want := range []string{"sends per second | 1,234 | 1,234,567 | – |", "**RabbitMQ:** transactions over TLS."} {
		if !strings.Contains(got, want) {
			t.Errorf("the README lacks %q", want)
		}
	}
	if _, err := r.readme("# OncemQ"); err == nil {
		t.Error("a README without the generated section was accepted")
	}
}

func TestOnlyFiguresOfSeveralRunsGetAWarning(t *testing.T) {
	const first = "2027-01-01, commit 1111111, 2 cores (A), go1.26; runs of 2s."
	for about, want := range map[string]bool{
		"2027-01-02, commit 1111111, 2 cores (A), go1.26; runs of 30s. NATS 2.": false,
		"2027-01-01, commit 2222222, 2 cores (A), go1.26; runs of 2s.":          true,
		"2027-01-01, commit 1111111, 2 cores (B), go1.26; runs of 2s.":          true,
		first + " One row is from commit 2222222.":                              true,
	} {
		r := storedResults(t)
		for _, p := range allParts {
			r.About[p.name] = first
		}
		r.About["tls"] = about
		for _, text := range []string{r.page(), must(r.readme(read("../../../README.md")))} {
			if got := strings.Contains(text, "not from one run"); got != want {
				t.Errorf("%s: warning %v, want %v", about, got, want)
			}
		}
	}
}

func TestExplanationsAreLeftOutForAnotherMeasurement(t *testing.T) {
	const explanation = "Why it loses"
	r := storedResults(t)
	r.About["peers"] = "commit " + explained
	r.About["tls"] = "commit " + explained
	if !strings.Contains(r.page(), explanation) {
		t.Error("the measurement that is explained has no explanations")
	}
	r.About["peers"] = "commit 0000000"
	if strings.Contains(r.page(), explanation) {
		t.Error("explanations of old figures appear beside new ones")
	}
}

func TestPageAndReadmeStateTheMeasuredRunTime(t *testing.T) {
	r := storedResults(t)
	r.About["tls"] = "2027-01-02, commit 1111111, 2 cores (A), go1.26; runs of 1m7s. NATS 2."
	for _, text := range []string{r.page(), must(r.readme(read("../../../README.md")))} {
		if !strings.Contains(text, " 67 s") {
			t.Errorf("the run time is missing from %.80q", text)
		}
	}
}

func TestPageOfAPartialMeasurement(t *testing.T) {
	all := storedResults(t)
	r := results{About: map[string]string{"overload": all.About["overload"]}, Overload: all.Overload}
	if page := r.page(); !strings.Contains(page, "bystander alone") || strings.Contains(page, chartFile) {
		t.Errorf("a page of the overload part alone:\n%s", page)
	}
}

func TestEachBrokerIsComparedWithTheSameKindOfClient(t *testing.T) {
	p := page{&results{Runs: map[string]map[string][]run{"W2": {
		ours: runs(40), oursJMS: runs(5), rabbit: runs(10), pair: runs(10), pairCore: runs(10),
	}}}}
	for name, want := range map[string]string{rabbit: "4.00 ahead", pair: "0.50 **behind**", ours: "", pairCore: ""} {
		if got := p.ratioCells(workloadByID("W2"), name)[0]; got != want {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
	}
}

func TestShapesCompareEachBrokerWithOurGoClient(t *testing.T) {
	we, they := runs(40), runs(10)
	we[0].CPU, they[0].CPU = 1, 2
	p := page{&results{Runs: map[string]map[string][]run{manyQueues: {ours: we, pairCore: they}}}}
	got := p.ratioCells(workloadByID(manyQueues), pairCore)
	if want := []string{"4.00 ahead", "0.50 ahead"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestProfilesArePrintedButNotOnThePage(t *testing.T) {
	const column = "| collector |"
	if r := storedResults(t); !strings.Contains(r.details(), column) || strings.Contains(r.page(), column) {
		t.Errorf("%q must be in the command's output, and only there", column)
	}
}

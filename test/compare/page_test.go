package main

import (
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/bench"
)

func TestVerdicts(t *testing.T) {
	runs := func(all ...int64) (runs []run) {
		for _, v := range all {
			runs = append(runs, run{Result: bench.Result{PerS: float64(v), Max: v}})
		}
		return runs
	}
	we, they := runs(20, 30, 40), runs(10, 10, 80)
	for want, x := range map[string]target{
		"2.00 (0.50–3.00) | ≥ 2 | met |":  {figure: "rate", ratio: 2},
		"≥ 2.1 | **missed** |":            {figure: "rate", ratio: 2.1},
		"≤ 1 | **missed**; **we lose** |": {figure: "gap", ratio: 1},
		"0.50 | ≤ 1 | met |":              {figure: "worst gap", ratio: 1},
	} {
		if got := x.judge(we, they); !strings.Contains(got, want) {
			t.Errorf("%s, want %s", got, want)
		}
	}
	if they[0].Errors = 1; !strings.Contains(targets[2].judge(we, they), "void") {
		t.Error("a peer that failed was beaten")
	}
}

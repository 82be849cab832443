package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestSamplesAreAssignedToTheirStages(t *testing.T) {
	names := map[uint64]string{
		1: "x/replica.(*Replica).applyLoop", 2: "x/replica.(*raftRunner).run", 3: "x/replica.(*Replica).appendLoop",
	}
	const script = "\n\tffffffff81000000 do_syscall_64\n\t 2 [unknown]\n\t 1 [unknown]\n\n" +
		"\n\t 1 [unknown]\n\n" + "\n\t 9 [unknown]\n\t 1 [unknown]\n\n" + "\n\t 9 [unknown]\n\n"
	p := parseSamples(script, func(address uint64) string { return names[address] })
	for stage, want := range [noStage]float64{raftStage: 0.25, applyStage: 0.5} {
		if got := p.share(stage); got != want {
			t.Errorf("%s has %v of the samples, want %v: %v", stageNames[stage], got, want, p)
		}
	}
}

// A stage whose function was renamed would seem to cost nothing.
func TestStageFunctionsExist(t *testing.T) {
	packages := map[string]string{"replica": "cluster/replica", "kv": "storage/kv"}
	for _, function := range stageFunctions {
		parts := strings.Split(strings.Trim(function, "/;"), ".")
		files, err := filepath.Glob("../../../internal/" + packages[parts[0]] + "/*.go")
		if err != nil {
			t.Fatal(err)
		}
		declaration, found := strings.TrimPrefix(parts[1], "(")+" "+parts[2]+"(", false
		for _, file := range files {
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			found = found || strings.Contains(string(text), declaration)
		}
		if !found {
			t.Errorf("package %s has no method %s", parts[0], declaration)
		}
	}
}

func TestTableComparesTheRunsOfEachRound(t *testing.T) {
	runs := func(name string, values ...float64) series {
		s := series{name: name}
		for _, v := range values {
			figures := make([]float64, len(columns))
			figures[0] = v
			s.rounds = append(s.rounds, figures)
		}
		return s
	}
	text := table("send", []series{runs("new", 1, 9, 8), runs("old", 2, 10, 40)})
	for _, want := range []string{"| new | 8.0 | 0.0 |", "| old | 10.0 | 0.0 |", "| new ÷ old | 0.50 | |"} {
		if !strings.Contains(text, want) {
			t.Errorf("no row begins with %q:\n%s", want, text)
		}
	}
}

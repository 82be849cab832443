package main

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// The serial stages. Each runs on one core at a time. The last one puts large batches into the store's write buffer.
// Earlier releases did all of that in the apply stage.
const (
	raftStage = iota
	appendStage
	applyStage
	bufferStage
	noStage
)

var stageNames = [noStage]string{"Raft", "append", "apply", "buffer"}

// stageFunctions are the outermost functions of the stages.
var stageFunctions = [noStage]string{
	"/replica.(*raftRunner).run;", "/replica.(*Replica).appendLoop;", "/replica.(*Replica).applyLoop;",
	"/kv.(*State).applyInBackground.func1;",
}

// profile counts the samples of each stack. A stack lists its functions, outermost first, with semicolons.
type profile map[string]int

// stageOf returns the stage of a stack. The other stages' goroutines also run the Raft step, which then counts as Raft.
// Whatever else they do counts for them, such as writing an answer to a client or helping the garbage collector.
func stageOf(stack string) int {
	for stage, function := range stageFunctions {
		if strings.Contains(stack+";", function) {
			return stage
		}
	}
	return noStage
}

// share returns the part of all samples that is in a stage, including its system calls.
func (p profile) share(stage int) float64 {
	var own, all int
	for stack, samples := range p {
		all += samples
		if stageOf(stack) == stage {
			own += samples
		}
	}
	return float64(own) / float64(max(all, 1))
}

// save writes a line with each stack and its number of samples.
func (p profile) save(file string) error {
	var text []byte
	for _, stack := range slices.Sorted(maps.Keys(p)) {
		text = fmt.Appendln(text, stack, p[stack])
	}
	if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
		return err
	}
	return os.WriteFile(file, text, 0o644)
}

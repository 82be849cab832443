package differential

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// absent is the value of a result that only the other broker has.
const absent = "absent"

// step is a line of a transcript: a call with its circumstances, and its results by name.
type step struct {
	call    string
	results map[string]string
}

func parseTranscript(lines []string) []step {
	steps := make([]step, len(lines))
	for i, line := range lines {
		fields := strings.Split(line, "\t")
		steps[i] = step{fields[0], make(map[string]string, len(fields))}
		for _, field := range fields[1:] {
			name, value, _ := strings.Cut(field, "=")
			steps[i].results[name] = value
		}
	}
	return steps
}

func (s step) result(name string) string {
	if value, ok := s.results[name]; ok {
		return value
	}
	return absent
}

// difference is one result in which the brokers disagree.
type difference struct {
	at                       int // the index of the step
	call, name, theirs, ours string
	real                     step // all that the real broker has answered
}

func (d difference) String() string {
	return fmt.Sprintf("%s: %s is %q on the real broker and %q on OncemQ", d.call, d.name, d.theirs, d.ours)
}

// verdict is the result of comparing two transcripts.
type verdict struct {
	// steps is how many were compared. cutShort means that a listed difference made the rest incomparable.
	steps    int
	cutShort bool
	listed   []*known
	unlisted []difference
}

// compare walks through two transcripts. It stops after a step with an unlisted difference, or with a listed one that
// leaves the brokers in different states.
func compare(theirs, ours []step, list []*known) (v verdict) {
	for ; v.steps < max(len(theirs), len(ours)) && !v.cutShort && v.unlisted == nil; v.steps++ {
		for _, d := range differences(v.steps, stepAt(theirs, v.steps), stepAt(ours, v.steps)) {
			if at := slices.IndexFunc(list, func(k *known) bool { return k.matches(d) }); at >= 0 {
				v.listed, v.cutShort = append(v.listed, list[at]), v.cutShort || list[at].diverges
			} else {
				v.unlisted = append(v.unlisted, d)
			}
		}
	}
	return v
}

func stepAt(steps []step, at int) step {
	if at >= len(steps) {
		return step{call: "the end"}
	}
	return steps[at]
}

func differences(at int, theirs, ours step) (found []difference) {
	differ := func(name string) difference {
		return difference{at, theirs.call, name, theirs.result(name), ours.result(name), theirs}
	}
	switch {
	case theirs.call != ours.call || theirs.call == "crash":
		return []difference{{
			at, theirs.call, "the call", theirs.call + theirs.results["cause"], ours.call + ours.results["cause"], theirs,
		}}
	case theirs.result("result") != ours.result("result"):
		return []difference{differ("result")} // the other results follow from it
	}
	names := slices.AppendSeq(slices.Collect(maps.Keys(theirs.results)), maps.Keys(ours.results))
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		if !strings.HasPrefix(name, "#") && theirs.result(name) != ours.result(name) {
			found = append(found, differ(name))
		}
	}
	return found
}

// formatSteps lists the steps before the index last with OncemQ's results, and the last one with both brokers'.
func formatSteps(theirs, ours []step, last int) string {
	var b strings.Builder
	for _, s := range ours[:min(last, len(ours))] {
		if !strings.HasPrefix(s.call, "message ") && !strings.HasPrefix(s.call, "send marker") {
			fmt.Fprintf(&b, "  %s -> %s %s\n", s.call, s.results["result"], s.results["messages"])
		}
	}
	fmt.Fprintf(&b, "  real:   %v\n  OncemQ: %v\n", stepAt(theirs, last), stepAt(ours, last))
	return b.String()
}

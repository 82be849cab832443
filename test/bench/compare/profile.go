package main

import (
	"bytes"
	"fmt"
	"math"
	"net/http"
	"regexp"
	"slices"
	"sync"
	"time"

	"github.com/google/pprof/profile"
)

// stage is one use of a node's CPU. A sample belongs to it if a function on its stack matches the pattern.
type stage struct {
	name    string
	pattern *regexp.Regexp
}

// stages are tried in this order, and a sample counts only for the first that matches.
var stages = []stage{
	{"collector", regexp.MustCompile(`^runtime\.(gcBgMarkWorker|gcAssistAlloc|bgsweep|bgscavenge)$`)},
	{"reads", regexp.MustCompile(`/kv\.\(\*State\)\.Get`)},
	{"Pebble", regexp.MustCompile(`/kv\.\(\*State\)\.runSpill$|/pebble/v2(/sstable)?\.`)},
	{"log", regexp.MustCompile(`\.appendLoop$`)},
	{"raft", regexp.MustCompile(`\.\(\*steps\)\.raft$`)},
	{"apply", regexp.MustCompile(`\.applyLoop$`)},
	{"peers", regexp.MustCompile(`/internal/cluster/peer\.`)},
	{"connections", regexp.MustCompile(`/internal/server\.`)},
	{"scheduler", regexp.MustCompile(`^runtime\.(mcall|mstart|schedule)$`)},
	{"other", regexp.MustCompile(``)},
}

// systemCalls overlaps the stages: its samples also count for one of them.
var systemCalls = stage{"system calls", regexp.MustCompile(`[sS]yscall6$|^runtime\.(futex|usleep|write1|madvise|sysMmap)$`)}

func (s stage) has(sample *profile.Sample) bool {
	return slices.ContainsFunc(sample.Location, func(at *profile.Location) bool {
		return slices.ContainsFunc(at.Line, func(l profile.Line) bool { return s.pattern.MatchString(l.Function.Name) })
	})
}

// shares returns each stage's percentage of all samples.
func shares(p *profile.Profile) map[string]float64 {
	sums, all := map[string]float64{}, 0.0
	for _, sample := range p.Sample {
		n := float64(sample.Value[0])
		all += n
		if at := slices.IndexFunc(stages, func(s stage) bool { return s.has(sample) }); at >= 0 {
			sums[stages[at].name] += n
		}
		if systemCalls.has(sample) {
			sums[systemCalls.name] += n
		}
	}
	for name := range sums {
		sums[name] = math.Round(100 * sums[name] / all)
	}
	return sums
}

// profile starts a CPU profile of d, rounded to whole seconds, on every node. wait returns the merged profile.
func (c *cluster) profile(d time.Duration) (wait func() *profile.Profile) {
	profiles := make([]*profile.Profile, len(c.Nodes()))
	var wg sync.WaitGroup
	for i, n := range c.Nodes() {
		wg.Go(func() {
			url := fmt.Sprintf("http://%s/debug/pprof/profile?seconds=%.0f", n.Admin, max(1, d.Seconds()))
			answer := must(http.DefaultClient.Do(must(http.NewRequestWithContext(ctx, http.MethodGet, url, nil))))
			defer answer.Body.Close()
			profiles[i] = must(profile.Parse(answer.Body))
		})
	}
	return func() *profile.Profile {
		wg.Wait()
		return must(profile.Merge(profiles))
	}
}

// saveProfile writes a profile to .cache/profiles for `go tool pprof`, and returns its shares.
func saveProfile(p *profile.Profile, name string) map[string]float64 {
	var b bytes.Buffer
	check(p.Write(&b))
	write(".cache/profiles/"+regexp.MustCompile(`\W+`).ReplaceAllString(name, "-")+".pprof", b.String())
	return shares(p)
}

// profile arranges for the measured part of the trial to be profiled, and saved under name.
func (t *trial) profile(name string) {
	t.span.begun = func() {
		wait := t.broker.(*cluster).profile(t.Duration)
		t.shares = func() map[string]float64 { return saveProfile(wait(), name) }
	}
}

// profiles returns a table of profiled runs, with each stage's share of the CPU.
func profiles(runs []run) string {
	shown := append(slices.Clone(stages), systemCalls)
	names := []string{"", "rate", "CPU", "client", "idle"}
	for _, s := range shown {
		names = append(names, s.name)
	}
	text := "\nProfiles: the columns after idle are % of all nodes' CPU. System calls overlap the others.\n" +
		heading(names...)
	for _, x := range runs {
		cells := []string{x.Name, short(x.PerS), short(x.CPU), short(x.Client), fmt.Sprint(x.Idle)}
		for _, s := range shown {
			cells = append(cells, fmt.Sprint(x.Shares[s.name]))
		}
		text += row(cells...)
	}
	return text
}

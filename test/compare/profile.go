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

// stage is what a node spends CPU on: the samples that have a function of the pattern on their stack.
type stage struct {
	name    string
	pattern *regexp.Regexp
}

// stages are tried in this order; a sample belongs to the first that it fits.
var stages = []stage{
	{"collector", regexp.MustCompile(`^runtime\.(gcBgMarkWorker|gcAssistAlloc|bgsweep|bgscavenge)$`)},
	{"reads", regexp.MustCompile(`/kv\.\(\*State\)\.Get`)},
	{"Pebble", regexp.MustCompile(`/kv\.\(\*State\)\.write$|/pebble/v2(/sstable)?\.`)},
	{"log", regexp.MustCompile(`\.appendLoop$`)},
	{"raft", regexp.MustCompile(`\.\(\*steps\)\.raft$`)},
	{"apply", regexp.MustCompile(`\.applyLoop$`)},
	{"peers", regexp.MustCompile(`/internal/cluster/peer\.`)},
	{"connections", regexp.MustCompile(`/internal/server\.`)},
	{"scheduler", regexp.MustCompile(`^runtime\.(mcall|mstart|schedule)$`)},
	{"other", regexp.MustCompile(``)},
}

// systemCalls are part of the stages.
var systemCalls = stage{"system calls", regexp.MustCompile(`[sS]yscall6$|^runtime\.(futex|usleep|write1|madvise|sysMmap)$`)}

func (s stage) has(sample *profile.Sample) bool {
	return slices.ContainsFunc(sample.Location, func(at *profile.Location) bool {
		return slices.ContainsFunc(at.Line, func(l profile.Line) bool { return s.pattern.MatchString(l.Function.Name) })
	})
}

// shares gives the percentage of all samples by stage.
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

// profile has all nodes take a CPU profile of about d, whole seconds, from now on. wait gives them as one.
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

// keep writes a profile where `go tool pprof` can look closer, and gives its shares.
func keep(p *profile.Profile, name string) map[string]float64 {
	var b bytes.Buffer
	check(p.Write(&b))
	write(".cache/profiles/"+regexp.MustCompile(`\W+`).ReplaceAllString(name, "-")+".pprof", b.String())
	return shares(p)
}

// profile has the measured part of the trial profiled, under a name.
func (t *trial) profile(name string) {
	t.span.begun = func() {
		wait := t.broker.(*cluster).profile(t.Duration)
		t.shares = func() map[string]float64 { return keep(wait(), name) }
	}
}

// profiles is the table of runs that were profiled.
func profiles(runs []run) string {
	shown := append(slices.Clone(stages), systemCalls)
	names := []string{"", "rate", "CPU", "client", "idle"}
	for _, s := range shown {
		names = append(names, s.name)
	}
	text := "\nCPU profiles. The columns after idle are percentages of all nodes' CPU; system calls overlap the others.\n" +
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

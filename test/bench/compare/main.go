// Compare measures OncemQ against ActiveMQ Artemis, Open MQ, RabbitMQ, Kafka and NATS JetStream. It then
// measures OncemQ's storage, scaling and overload behaviour, writes docs/reference/benchmarks.md and the README's
// figures, and prints the details.
//
// `make compare` installs the other brokers and runs this program from the project's root. The program gets its
// own network and process namespaces, so it can use fixed ports, and every process that it starts ends with it.
// Any error stops the program. Finished parts stay in results.json until they are measured again.
package main

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/oncemq/oncemq/internal/cli/bench"
)

const manualPage = "docs/reference/benchmarks"

var (
	peers     = flag.String("peers", "", "directory that install.sh filled; if empty, measure only OncemQ")
	out       = flag.String("out", manualPage, "directory for plots and results; the page is DIR.md")
	parts     = flag.String("parts", partNames(), "parts to measure, with commas, or none to only rewrite the page")
	idleWait  = flag.Duration("idle-wait", 5*time.Second, "longest wait for an idle machine before a run")
	steadyFor = flag.Duration("steady", 30*time.Second, "duration of each run over TLS")
	deepest   = flag.Int("deepest", 10_000_000, "messages in the deep queue of the parts storage and cliffs")
	rounds    = flag.Int("rounds", 5, "runs of each workload on each broker")
	warm      = flag.Int("warm", 3,
		"uncounted warm-up rounds for brokers and clients that have a JVM; twice as many at a distance")
	only = flag.String("only", "", "print only the runs that match this regexp, such as \"single send, OncemQ$\"; "+
		"writes no page, and skips the parts storage, overload, curves and backlog")
	before    = flag.String("before", "", "with -only: another binary of OncemQ, which takes turns with bin/oncemq")
	profiling = flag.Bool("profile", true, "run each OncemQ workload once more, with a CPU profile")
	duration  = flag.Duration("duration", 2*time.Second, "duration of each run")
	hold      = flag.Duration("hold", 0, "only delay packets by this time; the distance parts start such a process")

	ctx     = context.Background()
	scratch string // directory for the brokers' data and logs
)

// results holds every measurement. It is stored as results.json.
type results struct {
	// About maps each part to the date, commit and machine of its measurement.
	About map[string]string
	// Runs has one run for each round, by workload ID and broker.
	Runs map[string]map[string][]run
	// Profiles has one profiled run for each OncemQ workload and client.
	Profiles []run
	// IdleMiB is the resident memory of the largest of three new nodes. IdleOwnMiB excludes the binary's pages.
	IdleMiB, IdleOwnMiB float64
	Curves              map[string][]run
	Overload            []run
	Storage             *storage `json:",omitempty"`
	// Cliffs has the figures of each cliff, by its name.
	Cliffs map[string]pairs `json:",omitempty"`
	// IdleLink is the network with a delay between the nodes, and without any load.
	IdleLink link `json:",omitzero"`
}

// run is a Result with its CPU usage, the largest node's peak resident MiB, and its X value if it is on a
// curve.
type run struct {
	bench.Result
	usage
	link
	MiB, X float64 `json:",omitempty"`
	// Shares maps each stage to its percentage of all nodes' CPU. It is nil if the run was not profiled.
	Shares map[string]float64 `json:",omitempty"`
}

func check(err error) {
	if err != nil {
		panic(fmt.Sprintf("%v (data and logs: %s)", err, scratch))
	}
}

func must[T any](v T, err error) T {
	check(err)
	return v
}

// refuse reports a mistake in the flags, and exits.
func refuse(problem any) {
	fmt.Fprintln(os.Stderr, "compare:", problem)
	os.Exit(2)
}

// checkFlags returns the parts to measure. It exits if a flag is wrong, before anything is measured or written.
func checkFlags() []part {
	chosen, err := parseParts(*parts)
	if err != nil {
		refuse(err)
	}
	if _, err := regexp.Compile(*only); err != nil {
		refuse("-only: " + err.Error())
	}
	switch {
	case os.Getpid() != 1 && len(chosen) > 0:
		refuse("run this with make compare")
	case *rounds < 1:
		refuse("-rounds must be at least 1")
	case *before != "" && *only == "":
		refuse("-before needs -only")
	}
	return chosen
}

func main() {
	flag.Parse()
	if *hold > 0 {
		holdPackets(*hold)
	}
	chosen := checkFlags()
	scratch = must(os.MkdirTemp("/var/tmp", "oncemq-compare-")) // /tmp may be a tmpfs
	if *outageSize > 0 {
		measureOutages()
		check(os.RemoveAll(scratch))
		return
	}
	r := results{About: map[string]string{}, Curves: map[string][]run{}, Runs: map[string]map[string][]run{}}
	if *only != "" {
		r.measureMatching(chosen)
	} else {
		r.measureAndPublish(chosen)
	}
	check(os.RemoveAll(scratch))
	if *only != "" && trials == 0 && len(r.Cliffs) == 0 {
		refuse(fmt.Sprintf("no run of the parts %s matches -only %q", *parts, *only))
	}
}

// measureMatching measures the runs that match -only, and prints their figures.
func (r *results) measureMatching(chosen []part) {
	for _, p := range chosen {
		if p.filters {
			p.measure(r)
		}
	}
	fmt.Print(r.compareBuilds())
}

// measureAndPublish replaces the chosen parts of the stored results, writes the page, and prints the details.
func (r *results) measureAndPublish(chosen []part) {
	file := filepath.Join(*out, "results.json")
	if text, err := os.ReadFile(file); err == nil {
		check(json.Unmarshal(text, r))
	}
	for _, p := range chosen {
		r.About[p.name] = about()
		began := time.Now()
		p.measure(r)
		fmt.Printf("The part %s took %v.\n", p.name, time.Since(began).Round(time.Second))
		write(file, strings.ReplaceAll(string(must(json.Marshal(r))), `{"name"`, "\n"+`{"name"`)+"\n")
	}
	r.publish()
	fmt.Print(r.details(), r.targets())
}

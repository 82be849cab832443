// Compare measures OncemQ beside ActiveMQ Artemis, Open MQ, RabbitMQ, Kafka and NATS JetStream, then its own storage,
// curves and an overload, and writes docs/reference/benchmarks.md.
//
// `make compare` installs the peers and runs it from the project's root, in a network and a process namespace of its own: ports are fixed, and all that it
// starts ends with it. Any error ends it; the parts that were done by then are in results.json, and stay there until they are run again.
package main

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/oncemq/oncemq/internal/cli/bench"
)

const allParts = "peers,failover,clients,steady,storage,overload,curves,backlog"

var (
	peers     = flag.String("peers", "", "directory of install.sh; empty: OncemQ alone")
	out       = flag.String("out", "docs/reference/benchmarks", "directory for plots and results; the page is DIR.md")
	parts     = flag.String("parts", allParts, "what to measure; none: only rewrite the page")
	patience  = flag.Duration("patience", 5*time.Second, "longest wait for an idle machine before a run")
	steadyFor = flag.Duration("steady", time.Minute, "of each steady run")
	deepest   = flag.Int("deepest", 10_000_000, "messages in the deep queue of the part storage")
	rounds    = flag.Int("rounds", 5, "runs of each work on each broker")
	warm      = flag.Int("warm", 3, "rounds before those that aren't counted, for all that has a JVM")
	only      = flag.String("only", "", "only the runs that match this regexp, such as \"single send, OncemQ$\"; no page")
	before    = flag.String("before", "", "with -only: another binary of OncemQ, which takes turns with bin/oncemq")
	profiling = flag.Bool("profile", true, "run each work of ours once more, with a profile of the nodes")
	duration  = flag.Duration("duration", 2*time.Second, "of each run")

	ctx     = context.Background()
	scratch string // for data and logs
)

// results is all that was measured.
type results struct {
	// About says of each part when, where and how.
	About map[string]string
	// Runs has one for each round, by work and broker.
	Runs map[string]map[string][]run
	// Profiles has one run of each work of ours.
	Profiles []run
	// IdleMiB is what the largest of three new nodes has resident, IdleOwnMiB that without the pages of its binary.
	IdleMiB, IdleOwnMiB float64
	Curves              map[string][]run
	Overload            []run
	Storage             *storage `json:",omitempty"`
}

// run is a Result with who had the cores, the largest node's resident MiB, and its place on a curve.
type run struct {
	bench.Result
	usage
	MiB, X float64 `json:",omitempty"`
	// Shares are the percentages of all nodes' CPU by stage, nil without a profile.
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

// parts returns what measures each part, by its name.
func (r *results) parts() map[string]func() {
	return map[string]func(){
		"peers": r.compare, "clients": r.compareClients, "steady": r.compareSteady, "storage": r.measureStorage,
		"overload": r.overload, "curves": r.curves, "backlog": r.backlog, "failover": r.compareFailovers,
	}
}

func main() {
	flag.Parse()
	if os.Getpid() != 1 && (*parts != "none" || *only != "") || *rounds < 1 || *before != "" && *only == "" {
		fmt.Fprintln(os.Stderr, "run it by make compare, with one round at least; -before needs -only")
		os.Exit(2)
	}
	r, file := results{About: map[string]string{}, Curves: map[string][]run{}}, filepath.Join(*out, "results.json")
	r.Runs = map[string]map[string][]run{}
	if text, err := os.ReadFile(file); err == nil && *only == "" {
		check(json.Unmarshal(text, &r))
	}
	scratch = must(os.MkdirTemp("/var/tmp", "oncemq-compare-")) // /tmp may be memory
	if *only != "" {
		for _, part := range []string{"peers", "failover", "clients", "steady"} {
			if strings.Contains(*parts, part) {
				r.parts()[part]()
			}
		}
		check(os.RemoveAll(scratch))
		fmt.Print(r.pairs())
		return
	}
	for name := range strings.SplitSeq(*parts, ",") {
		part, ok := r.parts()[name]
		if ok {
			r.About[name] = about()
			part()
		} else if name != "none" {
			check(fmt.Errorf("there is no part %q; see -help", name))
		}
		write(file, strings.ReplaceAll(string(must(json.Marshal(r))), `{"name"`, "\n"+`{"name"`)+"\n")
		r.publish()
	}
	check(os.RemoveAll(scratch))
	fmt.Print(r.details(), r.targets())
}

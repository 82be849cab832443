package main

import (
	"flag"
	"fmt"
	"regexp"
	"slices"
	"time"

	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/test/bench/interleave"
)

var paired = flag.Bool("pairs", false, "only compare -binary with -before, and that with itself, on simulated volumes")

// pairing is a workload on a kind of volume.
type pairing struct {
	work       workload
	fileSystem string
	latency    time.Duration
	mib        int // a second
	// warmMiB is how much each node of -before first writes. A new node's first segment is not typical, and a node
	// whose consumers keep up has all the segments that it recycles only after its second flush.
	warmMiB float64
}

// floodedBacklog is meant to use all of a volume's bandwidth.
var floodedBacklog = workload{
	id: flood + onVolumes, name: "pipelined sends of 64 KiB into a backlog", sessions: 2, brief: true,
	backlog: true, size: 64 << 10,
}

var pairings = []pairing{
	{workloadByID(largeBacklog + onVolumes), "ext4", time.Millisecond, 125, 150},
	{workloadByID(backlog + onVolumes), "ext4", 2 * time.Millisecond, 125, 150},
	{workloadByID(backlog + onVolumes), "xfs", time.Millisecond, 125, 150},
	{floodedBacklog, "ext4", time.Millisecond, 60, 100},
	{workloadByID(largeBacklog + onVolumes), "ext4", time.Millisecond, 20, 150},
	{workloadByID(singleSend + onVolumes), "ext4", time.Millisecond, 125, 0},
	{workloadByID(transfers + onVolumes), "ext4", time.Millisecond, 125, 0},
	{workloadByID(transactions), "ext4", time.Millisecond, 125, 700},
}

func (p pairing) String() string {
	return fmt.Sprintf("%s; %s, %v, %d MiB/s", p.work.name, p.fileSystem, p.latency, p.mib)
}

// measurePairs prints a row for each pairing that -only matches. A ratio compares the trials of one round.
func measurePairs() {
	fmt.Print(heading("Workload; volume", "Per second", "Ratio to -before", "-before to itself",
		"KiB written: ours / -before / again", "Writes with flushes", "Flushes", "MiB/s"))
	for _, p := range pairings {
		if regexp.MustCompile(*only).MatchString(p.String()) {
			fmt.Print(p.measure())
		}
	}
	fmt.Println("\nKiB, writes and flushes are a node's for each operation, as means over all rounds.")
}

func (p pairing) measure() string {
	config := cloudVolume
	config.FileSystem = p.fileSystem
	config.Latency = p.latency
	config.MiBPerSecond = p.mib
	disks = newVolumes(config)
	defer disks.close()
	var clusters []*cluster
	for _, binary := range []string{*measured, *before, *before} {
		c := startCluster(localcluster.Config{Binary: binary})
		defer func() { check(c.Close()) }()
		clusters = append(clusters, c)
	}
	// They take turns here too, because a node that is idle for long gives up the segments that it would recycle.
	for start := disks.usage(clusters[1]).KiB; disks.usage(clusters[1]).KiB-start < p.warmMiB*1024; {
		for _, c := range clusters {
			must(runTrial(c, p.work, ours, true))
		}
	}
	runs := map[*cluster][]run{}
	for round := range *rounds {
		for _, c := range interleave.Order(round, clusters) {
			awaitIdle()
			runs[c] = append(runs[c], must(runTrial(c, p.work, ours, false)))
		}
	}
	return p.row(runs[clusters[0]], runs[clusters[1]], runs[clusters[2]])
}

func (p pairing) row(now, old, oldAgain []run) string {
	kib := func(x run) float64 { return x.KiB }
	return row(p.String(), rate.over(now).String(), pairedRatios(now, old), pairedRatios(oldAgain, old),
		perOperation(now, kib)+" / "+perOperation(old, kib)+" / "+perOperation(oldAgain, kib),
		perOperation(now, func(x run) float64 { return x.Writes }),
		perOperation(now, func(x run) float64 { return x.Flushes }),
		short(figure{of: kib}.over(now).median/1024))
}

// pairedRatios summarizes the ratios of the rates in each round.
func pairedRatios(these, those []run) string {
	var all []float64
	for round := range these {
		all = append(all, these[round].PerS/those[round].PerS)
	}
	return summary{interleave.Median(all), slices.Min(all), slices.Max(all)}.String()
}

// perOperation divides an amount a second by the rate, over all runs.
func perOperation(runs []run, perSecond func(run) float64) string {
	var amount, operations float64
	for _, x := range runs {
		amount += perSecond(x)
		operations += x.PerS
	}
	return short(amount / operations)
}

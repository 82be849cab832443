package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/oncemq/oncemq/internal/bench"
	"github.com/oncemq/oncemq/internal/localcluster"
)

// workload is a load that the Go client puts on the leader, over 16 connections and with bodies of 1 KiB.
type workload struct {
	name   string
	run    func(context.Context, bench.Config) (bench.Result, error)
	config bench.Config
}

var workloads = []workload{
	{"send", bench.Send, bench.Config{Outstanding: 1024}},
	{"transaction", bench.Tx, bench.Config{Sessions: 16, Batch: 10}},
	{"transfer-16", bench.Transfer, bench.Config{Sessions: 16}},
	{"transfer-512", bench.Transfer, bench.Config{Sessions: 512}},
}

// reading has the counters of a run at one moment.
type reading struct {
	at                    time.Duration // on CLOCK_MONOTONIC, like perf's samples
	operations            int64
	client, nodes, leader time.Duration // CPU time
}

// result is the measured part of one run.
type result struct {
	from, to reading
	profile  profile // the leader's
}

// measure runs a workload on a new cluster, so that no run pays for the background work of another.
func measure(ctx context.Context, w workload, b binary) (r result, err error) {
	dir, err := os.MkdirTemp("", "oncemq-cpu-")
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	cluster, err := localcluster.Start(localcluster.Config{Binary: b.path, Dir: dir, Nodes: 3})
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, kill(cluster)) }()
	ctx, cancel := context.WithTimeout(ctx, *duration+2*time.Minute)
	defer cancel()
	if err := cluster.WaitReady(ctx); err != nil {
		return r, err
	}
	leader, err := cluster.Leader(ctx)
	if err != nil {
		return r, err
	}
	recording, err := record(leader.PID(), dir)
	if err != nil {
		return r, err
	}
	r.from, r.to, err = w.load(ctx, cluster, leader)
	if err = errors.Join(err, recording.stop()); err != nil {
		return r, err
	}
	if now, err := cluster.Leader(ctx); err != nil || now != leader {
		return r, errors.Join(err, errors.New("the leader changed during the run"))
	}
	r.profile, err = recording.profile(b, r.from.at, r.to.at)
	return r, err
}

// kill ends the nodes at once, because a graceful stop without a majority takes seconds.
func kill(cluster *localcluster.Cluster) (err error) {
	for _, n := range cluster.Nodes() {
		err = errors.Join(err, n.Signal(syscall.SIGKILL))
		n.Wait()
	}
	return errors.Join(err, cluster.Close())
}

// load runs the workload, and returns the readings at both ends of its measured part.
func (w workload) load(
	ctx context.Context, cluster *localcluster.Cluster, leader *localcluster.Node,
) (from, to reading, err error) {
	config := w.config
	config.URLs = "amqp://" + leader.AMQP
	config.Queue = "bench"
	config.Connections = 16
	config.Size = 1024
	config.Duration = *duration

	var readings []reading
	var readErr error
	watched := make(chan struct{})
	config.Watch = func(m *bench.Meter) {
		go func() {
			defer close(watched)
			readings, readErr = watch(m, cluster, leader)
		}()
	}
	outcome, err := w.run(ctx, config)
	if err != nil {
		return from, to, err
	}
	<-watched
	// A transfer ends early if it empties its queue. Leave out the interval in which the operations stopped.
	last := len(readings) - 1
	for last > 0 && readings[last].operations == outcome.Total {
		last--
	}
	if readErr != nil || outcome.Errors > 0 || last <= 0 || readings[last].operations == readings[0].operations {
		return from, to, errors.Join(readErr, fmt.Errorf("%d operations succeeded, and %d failed",
			outcome.Total, outcome.Errors))
	}
	return readings[0], readings[last], nil
}

// watch takes readings from the end of the warm-up until the end of the run.
func watch(m *bench.Meter, cluster *localcluster.Cluster, leader *localcluster.Node) (readings []reading, err error) {
	<-time.After(time.Until(m.Begin()))
	ticker := time.NewTicker(*duration / 40)
	defer ticker.Stop()
	for ; m.Elapsed() < *duration; <-ticker.C {
		r := reading{operations: m.Result("").Total}
		if r.at, err = readClock(unix.CLOCK_MONOTONIC); err != nil {
			return nil, err
		}
		if r.client, err = readClock(unix.CLOCK_PROCESS_CPUTIME_ID); err != nil {
			return nil, err
		}
		for _, n := range cluster.Nodes() {
			used, err := readClock(cpuClock(n.PID()))
			if err != nil {
				return nil, fmt.Errorf("the CPU time of node %d: %w", n.ID, err)
			}
			r.nodes += used
			if n == leader {
				r.leader = used
			}
		}
		readings = append(readings, r)
	}
	return readings, nil
}

// cpuClock returns the ID of the clock that counts a process's CPU time, as clock_getcpuclockid(3) does.
func cpuClock(pid int) int32 { return int32(^pid<<3 | 2) }

func readClock(id int32) (time.Duration, error) {
	var t unix.Timespec
	err := unix.ClockGettime(id, &t)
	return time.Duration(t.Nano()), err
}

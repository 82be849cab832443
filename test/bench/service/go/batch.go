package main

// run.py leaves this file out for a release that has no batch handlers.

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/riverqueue/river"
	"github.com/riverqueue/river/riverdriver/riverpgxv5"

	"github.com/oncemq/oncemq/oncesql"
	"github.com/oncemq/oncemq/oncesql/oncepgx"
)

const (
	batchSize   = 100
	insertBills = "INSERT INTO bills SELECT unnest($1::bigint[]), 100"
)

func init() {
	batchWorkers["oncemq-batch"] = startBatchService
	batchWorkers["river-by-hand"] = startGatheringRiver
}

func startBatchService(o options) *system {
	service := must(oncepgx.NewService("bench", cfg.Broker, o.pool, nil))
	batches := &oncesql.BatchOptions{HandlerOptions: oncesql.HandlerOptions{Concurrency: o.concurrency}, Size: batchSize}
	oncesql.HandleBatch(service, o.queues[0], batches, func(ctx context.Context, tx pgx.Tx, jobs []job) error {
		bills := make([]int64, len(jobs))
		for i, j := range jobs {
			bills[i] = j.ID
		}
		_, err := tx.Exec(ctx, insertBills, bills)
		handled.Add(int64(len(jobs)))
		return err
	})
	check(service.Start(bg))
	return &system{stop: func() { check(service.Stop(bg)) }}
}

// startGatheringRiver makes batches by hand: many workers pass their jobs to a few transactions. River completes the
// jobs afterwards, so a crash repeats their work.
func startGatheringRiver(o options) *system {
	type entry struct {
		id   int64
		done chan struct{}
	}
	waiting, config := make(chan entry, 10_000), riverConfig(o)
	config.FetchCooldown, config.FetchPollInterval = time.Millisecond, 20*time.Millisecond
	config.Queues[o.queues[0]] = river.QueueConfig{MaxWorkers: 20 * batchSize}
	river.AddWorker(config.Workers, river.WorkFunc(func(_ context.Context, j *river.Job[job]) error {
		e := entry{j.Args.ID, make(chan struct{})}
		waiting <- e
		<-e.done
		return nil
	}))
	for range o.concurrency {
		go func() {
			for first := range waiting {
				batch, bills := []entry{first}, []int64{first.id}
				for more := true; more && len(batch) < batchSize; {
					select {
					case e := <-waiting:
						batch, bills = append(batch, e), append(bills, e.id)
					default:
						more = false
					}
				}
				must(o.pool.Exec(bg, insertBills, bills))
				handled.Add(int64(len(batch)))
				for _, e := range batch {
					close(e.done)
				}
			}
		}()
	}
	client := must(river.NewClient(riverpgxv5.New(o.pool), config))
	check(client.Start(bg))
	return &system{stop: func() { check(client.Stop(bg)) }}
}

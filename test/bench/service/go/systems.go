package main

import (
	"context"
	"log/slog"
	"os"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/riverqueue/river"
	"github.com/riverqueue/river/riverdriver/riverpgxv5"
	"github.com/riverqueue/river/rivermigrate"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/oncesql"
	"github.com/oncemq/oncemq/oncesql/oncepgx"
)

type job struct {
	ID   int64    `json:"id"`
	Next []string `json:"next,omitempty"` // the queues of further steps
}

// Kind is River's name for the type.
func (job) Kind() string { return "job" }

type work = func(context.Context, pgx.Tx) error

// system is a started service, or River.
type system struct {
	transact func(work) error
	send     func(ctx context.Context, tx pgx.Tx, queue string, j job, group string) error
	sendMany func(ctx context.Context, tx pgx.Tx, queue string, n int) error // nil if plain sends are as fast
	stop     func()
}

// options says how a system starts.
type options struct {
	pool        *pgxpool.Pool
	concurrency int
	queues      []string
	noRelay     bool
}

func isOurs() bool { return strings.HasPrefix(cfg.System, "oncemq") }

// batchWorkers start the workers of the systems that handle batches, by name.
var batchWorkers = map[string]func(options) *system{}

func start(o options) *system {
	if startWorkers := batchWorkers[cfg.System]; startWorkers != nil && len(o.queues) > 0 {
		return startWorkers(o)
	}
	if isOurs() {
		return startService(o)
	}
	return startRiver(o)
}

func startService(o options) *system {
	service := must(oncepgx.NewService("bench", cfg.Broker, o.pool, &oncesql.ServiceOptions{NoRelay: o.noRelay}))
	s := &system{
		transact: func(fn work) error { return service.Transaction(bg, fn) },
		send: func(ctx context.Context, tx pgx.Tx, queue string, j job, group string) error {
			return service.Send(ctx, tx, queue, j, &oncemq.Message{GroupID: group})
		},
		stop: func() { check(service.Stop(bg)) },
	}
	for _, queue := range o.queues {
		oncesql.Handle(service, queue, &oncesql.HandlerOptions{Concurrency: o.concurrency}, s.handle)
	}
	check(service.Start(bg))
	return s
}

func migrateRiver() {
	quiet := &rivermigrate.Config{Logger: slog.New(slog.DiscardHandler)}
	must(must(rivermigrate.New(riverpgxv5.New(direct), quiet)).Migrate(bg, rivermigrate.DirectionUp, nil))
}

func riverConfig(o options) *river.Config {
	config := &river.Config{
		Workers: river.NewWorkers(), Queues: map[string]river.QueueConfig{},
		Logger: slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelError})),
	}
	if cfg.System == "river-tuned" { // 1 ms is the least that it allows
		config.FetchCooldown, config.FetchPollInterval = time.Millisecond, 20*time.Millisecond
	}
	if len(o.queues) == 0 { // it does not start without one
		o.queues = []string{"other"}
	}
	for _, queue := range o.queues {
		config.Queues[queue] = river.QueueConfig{MaxWorkers: max(o.concurrency, 1)}
	}
	return config
}

func startRiver(o options) *system {
	s, config := new(system), riverConfig(o)
	river.AddWorker(config.Workers, river.WorkFunc(func(ctx context.Context, j *river.Job[job]) error {
		return pgx.BeginFunc(ctx, o.pool, func(tx pgx.Tx) error {
			if err := s.handle(ctx, tx, j.Args); err != nil {
				return err
			}
			_, err := river.JobCompleteTx[*riverpgxv5.Driver](ctx, tx, j)
			return err
		})
	}))
	client := must(river.NewClient(riverpgxv5.New(o.pool), config))
	s.transact = func(fn work) error { return pgx.BeginFunc(bg, o.pool, func(tx pgx.Tx) error { return fn(bg, tx) }) }
	s.send = func(ctx context.Context, tx pgx.Tx, queue string, j job, _ string) error {
		_, err := client.InsertTx(ctx, tx, j, &river.InsertOpts{Queue: queue})
		return err
	}
	s.sendMany = func(ctx context.Context, tx pgx.Tx, queue string, n int) error {
		jobs := make([]river.InsertManyParams, n)
		for i := range jobs {
			jobs[i] = river.InsertManyParams{Args: job{ID: ids.Add(1)}, InsertOpts: &river.InsertOpts{Queue: queue}}
		}
		_, err := client.InsertManyFastTx(ctx, tx, jobs)
		return err
	}
	s.stop = func() { check(client.Stop(bg)) }
	check(client.Start(bg))
	return s
}

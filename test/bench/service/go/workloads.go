package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
)

var (
	ids, handled atomic.Int64
	arrived      = make(chan time.Time, 1) // when the last step of a chain has stored its row
)

func (s *system) handle(ctx context.Context, tx pgx.Tx, j job) error {
	if _, err := tx.Exec(ctx, "INSERT INTO bills VALUES ($1, $2)", j.ID, 100); err != nil {
		return err
	}
	handled.Add(1)
	if len(j.Next) > 0 {
		return s.send(ctx, tx, j.Next[0], job{ids.Add(1), j.Next[1:]}, "")
	}
	select {
	case arrived <- time.Now():
	default:
	}
	return nil
}

// order stores a business row and sends a job. It returns the time at which the commit comes next.
func (s *system) order(queue string, next []string, group string) (before time.Time) {
	check(s.transact(func(ctx context.Context, tx pgx.Tx) error {
		defer func() { before = time.Now() }()
		id := ids.Add(1)
		if _, err := tx.Exec(ctx, "INSERT INTO orders VALUES ($1, $2)", id, 100); err != nil {
			return err
		}
		return s.send(ctx, tx, queue, job{id, next}, group)
	}))
	return before
}

func (s *system) fanOut(queue string, n int, grouped, inBulk bool) {
	check(s.transact(func(ctx context.Context, tx pgx.Tx) error {
		_, err := tx.Exec(ctx, "INSERT INTO orders VALUES ($1, $2)", ids.Add(1), 100)
		if err == nil && inBulk && s.sendMany != nil {
			return s.sendMany(ctx, tx, queue, n)
		}
		for i := 0; i < n && err == nil; i++ {
			group := ""
			if grouped {
				group = fmt.Sprint("g", i)
			}
			err = s.send(ctx, tx, queue, job{ID: ids.Add(1)}, group)
		}
		return err
	}))
}

// settle waits until the outbox is empty.
func settle() {
	for waits := isOurs(); waits; time.Sleep(3 * time.Millisecond) {
		check(direct.QueryRow(bg, "SELECT EXISTS (SELECT FROM oncemq.outbox)").Scan(&waits))
	}
}

// rate measures how fast count grows, after a warm-up, for cfg.Seconds or until it reaches end.
func rate(name string, count *atomic.Int64, end int64) {
	for count.Load() == 0 {
		time.Sleep(time.Millisecond)
	}
	for began := time.Now(); time.Since(began) < 300*time.Millisecond && count.Load() < end/5; {
		time.Sleep(2 * time.Millisecond)
	}
	fmt.Println("begin")
	began, first := time.Now(), count.Load()
	for time.Since(began).Seconds() < cfg.Seconds && count.Load() < end {
		time.Sleep(2 * time.Millisecond)
	}
	n := count.Load() - first
	report(name, n, float64(n)/time.Since(began).Seconds())
}

func enqueue(name string, clients int) {
	s := start(options{pool: pool, concurrency: 4})
	var count atomic.Int64
	var isOver atomic.Bool
	var all sync.WaitGroup
	for range clients {
		all.Go(func() {
			for !isOver.Load() {
				s.order(cfg.Prefix+name, nil, "")
				count.Add(1)
			}
		})
	}
	rate(name, &count, 1<<40)
	isOver.Store(true)
	all.Wait()
	settle()
	s.stop()
}

func drain(name string, concurrency int) {
	filler := start(options{pool: direct})
	filler.fanOut(cfg.Prefix+name, cfg.Backlog, false, true)
	settle()
	filler.stop()
	if !isOurs() {
		must(direct.Exec(bg, "ANALYZE river_job"))
	}
	handled.Store(0)
	s := start(options{pool: pool, concurrency: concurrency, queues: []string{cfg.Prefix + name}})
	rate(name, &handled, int64(cfg.Backlog-2*concurrency))
	s.stop()
}

func latency(name string, steps int) {
	var queues []string
	for i := range steps {
		queues = append(queues, fmt.Sprint(cfg.Prefix, name, i))
	}
	s := start(options{pool: pool, concurrency: 4, queues: queues})
	once := func() float64 {
		time.Sleep(time.Duration(cfg.Gap * (1 + rand.Float64()) * 1e9))
		select {
		case <-arrived:
		default:
		}
		before := s.order(queues[0], queues[1:], "")
		return (<-arrived).Sub(before).Seconds() * 1000
	}
	once()
	once()
	fmt.Println("begin")
	var samples []float64
	for began := time.Now(); time.Since(began).Seconds() < 1.5*cfg.Seconds || len(samples) < 4; {
		samples = append(samples, once())
	}
	report(name, int64(len(samples)), samples...)
	s.stop()
}

func fanOut(name string, grouped bool) {
	s := start(options{pool: pool, concurrency: 4})
	inBulk := cfg.System != "river"
	s.fanOut(cfg.Prefix+name, 3, grouped, inBulk)
	settle()
	fmt.Println("begin")
	began := time.Now()
	s.fanOut(cfg.Prefix+name, cfg.Fanout, grouped, inBulk)
	report(name, 1, time.Since(began).Seconds()*1000)
	settle()
	report(name+"-ready", 1, time.Since(began).Seconds()*1000)
	s.stop()
}

func idle() {
	s := start(options{pool: pool, concurrency: 4, queues: []string{cfg.Prefix + "idle"}})
	time.Sleep(2 * time.Second)
	fmt.Println("begin")
	time.Sleep(6 * time.Second)
	report("idle", 6)
	s.stop()
}

// alone counts one transaction, without the relay's work.
func alone(name, group string) {
	s := start(options{pool: pool, noRelay: true})
	s.order(cfg.Prefix+name, nil, group)
	fmt.Println("begin")
	for range 100 {
		s.order(cfg.Prefix+name, nil, group)
	}
	report(name, 100)
	s.stop()
}

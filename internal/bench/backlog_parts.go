package bench

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/admin/adminapi"
)

func (b *backlog) wants(parts ...string) bool {
	return slices.ContainsFunc(parts, func(p string) bool { return slices.Contains(b.Parts, p) })
}

// grow fills the queues. The first time, it also records the node's memory usage.
func (b *backlog) grow(ctx context.Context, name string) error {
	err := b.phase(ctx, name, func() error { return b.fill(ctx, b.Messages) })
	if err == nil && b.res.Full.HeapLive == 0 {
		err = b.memory(ctx)
	}
	return err
}

// createAndGrow creates the queues and fills them.
func (b *backlog) createAndGrow(ctx context.Context, name string) error {
	if err := b.create(ctx); err != nil {
		return err
	}
	return b.grow(ctx, name)
}

// firstBacklog builds a backlog, runs the selected parts that need one, and purges it.
func (b *backlog) firstBacklog(ctx context.Context) error {
	if !b.wants("restarts", "backup", "rates", "selector", "purge") {
		return nil
	}
	steps := []func() error{func() error { return b.create(ctx) }}
	add := func(part string, step func() error) {
		if b.wants(part) {
			steps = append(steps, step)
		}
	}
	if b.wants("restarts", "backup") {
		steps = append(steps, func() error {
			return b.phase(ctx, "growth to a tenth", func() error { return b.fill(ctx, b.Messages/10) })
		})
	}
	add("restarts", func() error { return b.restarts(ctx) })
	add("backup", func() error { return b.backup(ctx) })
	steps = append(steps, func() error { return b.grow(ctx, "growth") })
	add("restarts", func() error { return b.restarts(ctx) })
	add("rates", func() error { return b.rates(ctx) })
	add("selector", func() error { return b.phase(ctx, "selector", func() error { return b.search(ctx) }) })
	steps = append(steps, func() error {
		return b.phase(ctx, "purge", func() error { return b.remove(ctx, adminapi.PurgeQueue) })
	})
	for _, step := range steps {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

// backup times `oncemq backup create` with its default flags, writing to a file on the node's own disk.
func (b *backlog) backup(ctx context.Context) error {
	file, begin := filepath.Join(b.Dir, "backup"), time.Now()
	if out, err := exec.CommandContext(ctx, b.Binary, "backup", "create", file, "--admin", b.node.Admin).CombinedOutput(); err != nil {
		return fmt.Errorf("backup: %w: %s", err, out)
	}
	took := time.Since(begin)
	info, err := os.Stat(file)
	if err != nil {
		return err
	}
	b.res.BackupBytesPerS = float64(info.Size()) / took.Seconds()
	b.logf("backup: %d MB in %v", info.Size()/1e6, took.Round(time.Millisecond))
	return os.Remove(file)
}

// deletion builds a backlog and measures the deletion of its queues.
func (b *backlog) deletion(ctx context.Context) error {
	if !b.wants("deletion") {
		return nil
	}
	if err := b.createAndGrow(ctx, "growth again"); err != nil {
		return err
	}
	return b.phase(ctx, "deletion", func() error { return b.remove(ctx, adminapi.DeleteQueue) })
}

// expiry builds a backlog whose messages all expire at the same moment, and measures their expiry.
func (b *backlog) expiry(ctx context.Context) error {
	if !b.wants("expiry") {
		return nil
	}
	if b.grown == 0 { // no fill has been timed yet, so estimate one
		b.grown = time.Duration(b.Messages) * 50 * time.Microsecond
	}
	b.expires = time.Now().Add(10*time.Second + b.grown*3/2)
	if err := b.createAndGrow(ctx, "growth before expiry"); err != nil {
		return err
	}
	if time.Until(b.expires) < 0 {
		return fmt.Errorf(
			"filling the queue lasted past %v, when its first messages were due to expire: the machine is too busy",
			b.expires)
	}
	time.Sleep(time.Until(b.expires) - time.Second)
	return b.phase(ctx, "expiry", func() error {
		for b.waiting > 0 {
			time.Sleep(20 * time.Millisecond)
			var err error
			if b.waiting, err = b.depth(ctx); err != nil {
				return err
			}
		}
		b.logf("  done %v after the expiry time", time.Since(b.expires).Round(time.Millisecond))
		time.Sleep(max(0, time.Until(b.expires.Add(b.Settle))))
		return ctx.Err()
	})
}

// search scans each queue with a selector that matches nothing. It then checks that the same selector finds a
// new message at the end of the first queue.
func (b *backlog) search(ctx context.Context) error {
	cs, err := dial(ctx, b.cluster.URLs(0), nil, 1)
	if err != nil {
		return err
	}
	defer cs.close()
	ctx, cancel := context.WithTimeout(ctx, 10*time.Minute)
	defer cancel()
	s, err := cs[0].OpenSession(ctx, nil)
	if err != nil {
		return err
	}
	begin := time.Now()
	for _, queue := range b.queues {
		if d, err := find(ctx, s, queue); !errors.Is(err, oncemq.ErrNoMessage) {
			return fmt.Errorf("searching %s: got %v, %w; want no message", queue, d, err)
		}
	}
	b.logf("  searched after %v", time.Since(begin).Round(time.Microsecond))
	if err := b.findLast(ctx, s); err != nil {
		return err
	}
	time.Sleep(max(0, b.Settle-time.Since(begin)))
	return ctx.Err()
}

// find consumes a message with a price above 10, which none of fill's messages has.
func find(ctx context.Context, s *oncemq.Session, queue string) (*oncemq.Delivery, error) {
	r, err := s.NewReceiver(ctx, queue, &oncemq.ReceiverOptions{Selector: "price > 10 AND region = 'EU'"})
	if err != nil {
		return nil, err
	}
	d, err := r.ReceiveNoWait(ctx)
	if err == nil {
		err = d.Accept(ctx)
	}
	return d, errors.Join(err, r.Close(ctx))
}

func (b *backlog) findLast(ctx context.Context, s *oncemq.Session) error {
	sender, err := s.NewSender(ctx, b.queues[0], nil)
	if err != nil {
		return err
	}
	m := oncemq.NewMessage(Body(b.Size))
	m.Properties = map[string]any{"price": int64(11), "region": "EU"}
	if err := sender.Send(ctx, m); err != nil {
		return err
	}
	if _, err := find(ctx, s, b.queues[0]); err != nil {
		return fmt.Errorf("searching %s for its last message: %w", b.queues[0], err)
	}
	return sender.Close(ctx)
}

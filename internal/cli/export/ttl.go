package export

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/oncemq/oncemq"
	msgcodec "github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/message/forward"
)

// resumeTTLs takes the time that the messages have spent in the file off their TTLs. It returns the cluster's time, or
// the zero time if none of them expires. This machine's clock is not used, because it may be wrong.
func (d *destination) resumeTTLs(ctx context.Context, messages []numbered) (now time.Time, err error) {
	expires := func(x numbered) bool { return hasTTLEnd(x.message) || !x.message.ExpiresAt.IsZero() }
	if !slices.ContainsFunc(messages, expires) {
		return now, nil
	}
	if now, err = d.clusterTime(ctx); err != nil {
		return now, fmt.Errorf("asking for the cluster's time: %w", err)
	}
	for i := range messages {
		x := &messages[i]
		if x.message, err = resumeTTL(x.message, now); err != nil {
			return now, fmt.Errorf("line %d: %w", x.line, err)
		}
	}
	return now, nil
}

func hasTTLEnd(m *oncemq.Message) bool { return m.Annotations[forward.TTLEndsAnnotation] != nil }

func resumeTTL(m *oncemq.Message, now time.Time) (*oncemq.Message, error) {
	if !hasTTLEnd(m) {
		return m, nil
	}
	encoded, err := m.MarshalBinary()
	if err != nil {
		return nil, err
	}
	s, err := msgcodec.ParseSections(encoded, limits)
	if err != nil || !forward.ResumeTTL(&s, now.UnixMilli()) {
		return m, err
	}
	return oncemq.ParseMessage(s.Join())
}

func withoutTTL(encoded []byte) ([]byte, error) {
	s, err := msgcodec.ParseSections(encoded, limits)
	if err != nil {
		return nil, err
	}
	forward.ClearTTL(&s)
	return s.Join(), nil
}

// clusterTime has the cluster roll back an empty transaction, and returns the time of that decision. Every release
// reports it, and it needs no permission.
func (d *destination) clusterTime(ctx context.Context) (time.Time, error) {
	defer d.waitFor("the cluster to tell its time")()
	tx, err := d.session.Begin(ctx)
	if err != nil {
		return time.Time{}, err
	}
	var status oncemq.TxStatus
	if _, err = d.client.Outcome(ctx, tx.ID()); err == nil {
		status, err = d.client.Peek(ctx, tx.ID())
	}
	if err == nil && status.DecidedAt.IsZero() {
		err = errors.New("the answer has no time")
	}
	return status.DecidedAt, errors.Join(err, tx.Rollback(ctx))
}

// Package tasks carries out the admin API's jobs that consist of many operations: retrying dead letters, and comparing
// and applying definitions. It acts only through an [adminapi.Client], so each step is authorized and audited as the
// caller's own request.
package tasks

import (
	"context"
	"fmt"
	"time"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/admin/diagnose"
	"github.com/oncemq/oncemq/internal/message/forward"
)

// Service implements [admin.Tasks]. It has no state.
type Service struct{}

// Retry implements [admin.Tasks].
func (Service) Retry(
	ctx context.Context, api adminapi.Client, queue string, want adminapi.Retry, until time.Time,
) (done adminapi.Retried, err error) {
	end, after, err := boundsOf(want)
	if err != nil {
		return done, adminapi.BadRequest(err)
	}
	browse := adminapi.Browse{Queue: queue, NoBodies: true, Incarnation: end.Incarnation(), After: after}
	origins, err := diagnose.ReadOrigins(ctx, api, queue)
	if err != nil {
		return done, err
	}
	for matched := uint64(0); ; {
		batches := map[diagnose.Origin][]uint64{}
		slice, err := api.Browse(ctx, browse, func(m *adminapi.Message) error {
			death := diagnose.LastDeath(diagnose.Deaths(m))
			if matched < want.Limit && end.Covers(m.Position) && selects(want, death) {
				matched++
				if to := origins.Of(death); to.Address != "" && !m.Held {
					batches[to] = append(batches[to], m.Position)
				}
			}
			return nil
		})
		for to, positions := range batches {
			var moved adminapi.Moved
			if err == nil {
				move := adminapi.Move{
					Incarnation: slice.Incarnation, Positions: positions, To: to.Address,
					Subscription: to.Subscription,
				}
				moved, err = adminapi.MoveMessages(queue, move).Do(ctx, api)
			}
			done.Messages += moved.Messages + moved.Displaced
		}
		if err != nil {
			return done, fmt.Errorf("%w; %d messages were moved back before the error", err, done.Messages)
		}
		done.Skipped = matched - done.Messages
		if !slice.More || matched == want.Limit {
			return done, nil
		}
		if end.Incarnation() == 0 {
			if end, err = adminapi.ParseEndMark(slice.End); err != nil {
				return done, err
			}
		}
		browse.Incarnation, browse.After = slice.Incarnation, slice.Next
		if time.Now().After(until) {
			done.Next = fmt.Sprintf("%d/%s", browse.After, end)
			return done, nil
		}
	}
}

// boundsOf returns the end of a retry, and the position after which it continues.
func boundsOf(want adminapi.Retry) (end adminapi.EndMark, after uint64, err error) {
	if want.After != "" {
		if _, err := fmt.Sscanf(want.After, "%d/%s", &after, &want.End); err != nil {
			return end, 0, fmt.Errorf("after %.60q: want the next value of an earlier answer", want.After)
		}
	}
	end, err = adminapi.ParseEndMark(want.End)
	return end, after, err
}

func selects(want adminapi.Retry, d adminapi.Death) bool {
	is := func(wanted *string, value string) bool { return wanted == nil || *wanted == value }
	if d.Reason == forward.ReasonDuplicateID && want.Reason == nil {
		return false
	}
	return is(want.From, d.Queue) && is(want.Reason, d.Reason) &&
		(want.Description == nil || diagnose.HasCause(d.Description, *want.Description))
}

// Package tasks carries out the admin API's jobs that consist of many operations: retrying dead letters, and comparing
// and applying definitions. It acts only through an [admin.Client], so each step is authorized and audited as the
// caller's own request.
package tasks

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/oncemq/oncemq/internal/admin"
	"github.com/oncemq/oncemq/internal/admin/diagnose"
	"github.com/oncemq/oncemq/internal/message/forward"
)

// Service implements [admin.Tasks]. It has no state.
type Service struct{}

// Retry implements [admin.Tasks].
func (Service) Retry(
	ctx context.Context, api admin.Client, queue string, want admin.Retry, until time.Time,
) (done admin.Retried, err error) {
	browse := admin.Browse{Queue: queue, NoBodies: true}
	if want.After != "" {
		if _, err := fmt.Sscanf(want.After, "%d.%d", &browse.Incarnation, &browse.After); err != nil {
			return done, admin.BadRequest(fmt.Errorf("after %.60q: want the next value of an earlier answer", want.After))
		}
	}
	origins, err := diagnose.ReadOrigins(ctx, api, queue)
	if err != nil {
		return done, err
	}
	for matched := uint64(0); ; {
		batches := map[diagnose.Origin][]uint64{}
		slice, err := api.Browse(ctx, browse, func(m *admin.Message) error {
			if death := diagnose.LastDeath(diagnose.Deaths(m)); matched < want.Limit && selects(want, death) {
				matched++
				if to := origins.Of(death); to.Address != "" && !m.Held {
					batches[to] = append(batches[to], m.Position)
				}
			}
			return nil
		})
		for to, positions := range batches {
			var moved admin.Moved
			if err == nil {
				move := admin.Move{
					Incarnation: slice.Incarnation, Positions: positions, To: to.Address,
					Subscription: to.Subscription,
				}
				err = api.Call(ctx, http.MethodPost, admin.Path("queues", queue, "move"), move, &moved)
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
		browse.Incarnation, browse.After = slice.Incarnation, slice.Next
		if time.Now().After(until) {
			done.Next = fmt.Sprintf("%d.%d", browse.Incarnation, browse.After)
			return done, nil
		}
	}
}

func selects(want admin.Retry, d admin.Death) bool {
	is := func(wanted *string, value string) bool { return wanted == nil || *wanted == value }
	if d.Reason == forward.ReasonDuplicateID && want.Reason == nil {
		return false
	}
	return is(want.From, d.Queue) && is(want.Reason, d.Reason) &&
		(want.Description == nil || diagnose.HasCause(d.Description, *want.Description))
}

package diagnose

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/oncemq/oncemq/internal/admin"
	"github.com/oncemq/oncemq/internal/admin/attention"
	"github.com/oncemq/oncemq/internal/broker/state"
)

// problemsOf returns what stops the senders or the messages of an address. An older node reports nothing.
func problemsOf(ctx context.Context, from admin.Source, q *admin.Queue) ([]attention.Concern, error) {
	all, _, err := admin.List[attention.Concern](ctx, from, admin.Path("queues", q.Name, "problems"), "problems", nil)
	if admin.StatusOf(err) == http.StatusNotFound {
		return nil, nil
	}
	// For a queue, reasonsOf says more exactly why its consumers leave messages waiting.
	return slices.DeleteFunc(all, func(p attention.Concern) bool {
		kind := state.ProblemKind(p.Reason)
		return q.Kind == admin.KindQueue && (kind == state.ProblemUnread || kind == state.ProblemBehind)
	}), err
}

// appendProblems adds the sentence of each problem, followed by those of its cures that are new. It leaves out the
// sentence about a queue's hung consumer if reasonsOf has one.
func appendProblems(reasons []string, problems []attention.Concern) []string {
	for _, p := range problems {
		told := state.ProblemKind(p.Reason) == state.ProblemHung && p.Subscription == "" &&
			time.Duration(p.Age)*time.Second >= admin.ExplainedAfter
		if !told {
			reasons = append(reasons, p.Text)
		}
		for _, cure := range p.Cures {
			ending := cmp.Or(cure.Command, cure.Text)
			if !slices.ContainsFunc(reasons, func(reason string) bool { return strings.HasSuffix(reason, ending) }) {
				reasons = append(reasons, cure.String())
			}
		}
	}
	return reasons
}

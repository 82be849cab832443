package diagnose

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/admin/attention"
	"github.com/oncemq/oncemq/internal/broker/command"
)

// maxExamined limits the queues whose policies the advice reads, since each takes a request.
const maxExamined = 100

// productionAdvice has a sentence for each choice that may be deliberate, and so fails no check.
func productionAdvice(ctx context.Context, from adminapi.Source, cluster *adminapi.Cluster) []string {
	advice, err := queueAdvice(ctx, from)
	if err != nil {
		advice = append(advice, "the queues' policies were not read: "+err.Error())
	}
	users, err := adminapi.ListUsers().All(ctx, from)
	if err != nil {
		advice = append(advice, "the users were not read: "+err.Error())
	}
	var rotating []string
	for i := range users {
		if users[i].OldPassword {
			rotating = append(rotating, users[i].Name)
		}
	}
	if len(rotating) > 0 {
		advice = append(advice, "a previous password still logs in as "+someOf(rotating)+
			`: once all programs have the new one, run "oncemq user passwd NAME --discard-old"`)
	}
	if cluster.Level < cluster.Supported {
		advice = append(advice, fmt.Sprintf("the cluster is at feature level %d, and all nodes support %d: "+
			`once you will not go back to the older release, run "oncemq cluster finalize"`, cluster.Level, cluster.Supported))
	}
	return advice
}

// queueAdvice examines the busiest queues that the caller may view. It leaves out those for dead letters, where a limit
// could drop some.
func queueAdvice(ctx context.Context, from adminapi.Source) (advice []string, _ error) {
	f := adminapi.FieldsOf[adminapi.Queue]()
	busiest, err := adminapi.ListQueues().With(adminapi.Is(&f.Temporary, false), adminapi.Is(&f.Kind, adminapi.KindQueue),
		adminapi.SortedBy("-"+adminapi.Key(&f.Stored)), adminapi.Limit(maxExamined)).Do(ctx, from)
	if err != nil {
		return nil, err
	}
	var unlimited, hasty []string
	targets, level := map[any]bool{}, LevelOf(ctx, from)
	for _, q := range busiest.Items {
		origins, err := adminapi.GetAddressPolicy(q.Name).All(ctx, from)
		if err != nil {
			return nil, err
		}
		for _, o := range origins {
			if o.Setting == "dead-letter-address" {
				targets[o.Value] = true
			}
		}
		if !slices.ContainsFunc(origins, isLimit) {
			unlimited = append(unlimited, q.Name)
		}
		if s, err := ScheduleAt(level, origins); err == nil && len(s.Delays) == 0 && s.Attempts != 1 {
			hasty = append(hasty, q.Name)
		}
	}
	isDead := func(name string) bool { return targets[name] || strings.HasPrefix(name, command.DeadLetterPrefix) }
	if unlimited = slices.DeleteFunc(unlimited, isDead); len(unlimited) > 0 {
		advice = append(advice, "a backlog in "+someOf(unlimited)+" can fill the cluster: set max-bytes in a policy")
	}
	if hasty = slices.DeleteFunc(hasty, isDead); len(hasty) > 0 {
		cure := "remove max-failures and redelivery-delay from its policies (oncemq policy test names them), " +
			"for an hour of retries"
		advice = append(advice, "a failing message in "+someOf(hasty)+" is retried without a pause: "+
			cure+attention.AfterUpgrade(level, command.DefaultBackOff))
	}
	if busiest.Total > len(busiest.Items) {
		advice = append(advice, fmt.Sprintf("only the policies of the %d busiest queues were read", len(busiest.Items)))
	}
	return advice, nil
}

func isLimit(o adminapi.Origin) bool {
	return (o.Setting == "max-messages" || o.Setting == "max-bytes") && fmt.Sprint(o.Value) != "0"
}

// someOf lists the first few names.
func someOf(names []string) string {
	const shown = 3
	if len(names) <= shown {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:shown], ", "), len(names)-shown)
}

package admin

import (
	"net/http"
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
)

// DeadLetterTargets returns the existing addresses that policies give as dead-letter-address, except those whose names
// begin with DLQ. They may hold other messages too. now is the cluster's time in ms.
func DeadLetterTargets(v *state.View, now int64) (all []state.Watched) {
	var names []string
	for _, p := range v.Policies() {
		for _, value := range p.Values {
			if value.Setting == command.DeadLetterAddress && !strings.HasPrefix(value.Text, command.DeadLetterPrefix) {
				names = append(names, value.Text)
			}
		}
	}
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		if q, ok := v.Watch(name, now); ok {
			all = append(all, q)
		}
	}
	return all
}

func listDeadLetterTargets(a *api, w http.ResponseWriter, r *http.Request) error {
	return listVisible(a, w, r, "queues", "name", DeadLetterTargets, func(q *state.Watched) (adminapi.Queue, string) {
		return showQueue(q), q.Name
	})
}

package metrics

import (
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
)

// quota is one limit of one user that applies to the whole cluster.
type quota struct {
	user, name  string
	limit, used uint64
}

// quotasOf lists the limits that are set. now is the wall-clock time in ms.
func quotasOf(v *state.View, now int64) (all []quota) {
	for _, user := range v.Users() {
		access, _ := v.Access(command.Subject{Name: user.Name})
		l := access.Limits
		if l == (command.Limits{}) {
			continue
		}
		u := v.Usage(user.Name, now)
		for _, q := range []quota{
			{user.Name, "connections", uint64(l.Connections), uint64(u.Connections)},
			{user.Name, "queues", uint64(l.Queues), uint64(u.Queues)},
			{user.Name, "stored-bytes", l.StoredBytes, u.StoredBytes},
			{user.Name, "send-rate", uint64(l.SendRate), u.SendRate},
		} {
			if q.limit != 0 {
				all = append(all, q)
			}
		}
	}
	return all
}

func (q *quota) collect(s series) {
	s.put("user_quota_limit", "A user's limit of connections, queues, stored-bytes or send-rate, if it has one.",
		float64(q.limit), "user", q.user, "quota", q.name)
	s.put("user_quota_used", "How much of that limit the user has used.",
		float64(q.used), "user", q.user, "quota", q.name)
}

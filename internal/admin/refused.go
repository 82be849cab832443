package admin

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/oncemq/oncemq/internal/admin/attention"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/refused"
)

// RefusalsList is the name under which one node asks another for its refusals, and for what relays have reported.
const RefusalsList = "refusals"

// refusalsTimeout keeps a member that has just frozen from holding up the overview.
const refusalsTimeout = time.Second

// EncodeRefusals returns a node's response to another node's [Config.PeerActivity] for [RefusalsList].
func EncodeRefusals(own []refused.Series, blocked []refused.Blocked) []byte {
	return encode(activity{Refusals: own, Blocked: blocked})
}

// refusedClients describes the blocked outbox rows and the clients that stay refused, at the nodes that answer. If only
// is not empty, it selects an address. A caller must be able to view an entry's address, or the cluster if it has none.
func (a *api) refusedClients(r *http.Request, only string) (all []attention.Concern) {
	ctx, cancel := context.WithTimeout(r.Context(), refusalsTimeout)
	defer cancel()
	series, blocked, connected := a.Monitor.Refusals(), a.Monitor.Blocked(), a.Monitor.Connected()
	parts, _, _ := a.askMembers(ctx, RefusalsList, func(m *state.MemberInfo) bool {
		return m.Up && !m.StandsBy() && slices.Contains(connected, uint64(m.ID))
	})
	for _, part := range parts {
		series = append(series, part.Refusals...)
		blocked = append(blocked, part.Blocked...)
	}
	who := callerOf(r)
	seesCluster := who.canView(toCluster)
	shows := func(address string) bool {
		return who.canView(cmp.Or(address, toCluster)) && (only == "" || only == address)
	}
	for _, b := range refused.MergeBlocked(blocked) {
		if shows(b.Address) {
			all = append(all, attention.DescribeBlocked(&b, seesCluster))
		}
	}
	for _, s := range refused.Incidents(series, a.Monitor.StallTime()) {
		// The order of the last attempts would change with each request.
		slices.SortFunc(s.Latest, func(x, y refused.Report) int { return strings.Compare(x.Address, y.Address) })
		for _, report := range s.Latest {
			if shows(report.Address) {
				all = append(all, attention.DescribeRefusal(&report, s.Age, seesCluster))
			}
		}
	}
	return all
}

package admin

import (
	"net/http"
	"slices"
	"time"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/admin/attention"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
)

// listAttention responds with the problems and refusals that the caller may view, and then this node's alarms.
func listAttention(a *api, w http.ResponseWriter, r *http.Request) error {
	type findings struct {
		problems  []state.Problem
		loss      state.IDLoss
		schedules []attention.Concern
	}
	found, err := read(a, r, func(v *state.View) findings {
		return findings{v.Problems(a.now().UnixMilli()), v.LastIDLoss(), callerOf(r).blockedSchedules(v)}
	})
	if err != nil {
		return err
	}
	who := callerOf(r)
	all := a.describeProblems(r, who.visibleProblems(found.problems, a.Monitor.StallTime()))
	all = append(all, found.schedules...)
	all = append(all, a.refusedClients(r, "")...)
	if loss, recent := attention.DescribeIDLoss(found.loss, a.now()); recent && who.canView(loss.Address) {
		all = append(all, loss)
	}
	if who.canView(toCluster) {
		status := a.Node.Status()
		for _, alarm := range slices.Concat(status.Alarms, status.PeerAlarms) {
			all = append(all, attention.Concern{Reason: attention.ReasonAlarm, Text: alarm, Cures: []attention.Cure{}})
		}
	}
	return writePage(w, r, adminapi.AttentionList, "", all)
}

// listProblems responds with what stops the senders or the messages of one address.
func listProblems(a *api, w http.ResponseWriter, r *http.Request) error {
	type findings struct {
		address  state.Watched
		problems []state.Problem
	}
	name, who := r.PathValue("name"), callerOf(r)
	found, err := read(a, r, func(v *state.View) findings {
		now := a.now().UnixMilli()
		address, _ := v.Watch(name, now) // a missing one has no problems
		return findings{address, v.ProblemsOf(name, now)}
	})
	if err != nil {
		return err
	}
	all := who.visible(found.problems)
	for i := range all {
		if b := all[i].Backlog; b != nil && !who.mayBrowse(name) {
			b.Census, b.LastError = state.Census{}, ""
		}
	}
	concerns := a.describeProblems(r, attention.SelectEarly(all, a.Monitor.StallTime()))
	concerns = append(concerns, a.refusedClients(r, name)...)
	reasons := attention.Explain(&found.address, all, concerns)
	return writePageWith(w, r, "problems", "", concerns, object{"reasons": reasons})
}

func (c caller) visibleProblems(all []state.Problem, stallTime time.Duration) []state.Problem {
	return c.visible(attention.Select(all, stallTime))
}

func (c caller) visible(all []state.Problem) []state.Problem {
	return slices.DeleteFunc(all, func(p state.Problem) bool { return !c.canView(p.Address) })
}

// describeProblems asks the nodes of the stalled consumers for the names of those programs. Only a caller who may
// list connections and users learns a client's network address, or whose quota is reached.
func (a *api) describeProblems(r *http.Request, all []state.Problem) []attention.Concern {
	seesCluster := callerOf(r).canView(toCluster)
	nodes := map[command.NodeID]bool{}
	for i := range all {
		if c := all[i].Consumer; c != nil && c.Held > 0 {
			nodes[c.Conn.Node] = true
		}
	}
	sockets := a.socketsAt(r.Context(), nodes)
	return showAll(all, func(p *state.Problem) attention.Concern {
		var s adminapi.Socket
		if p.Consumer != nil {
			s = sockets[showID(p.Consumer.Conn.Conn)].Socket
		}
		if !seesCluster {
			s.Address = ""
			p.User = ""
		}
		return attention.Describe(p, attention.Program{Name: s.Name, Address: s.Address}, a.Monitor.StallTime())
	})
}

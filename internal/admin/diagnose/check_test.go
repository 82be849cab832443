package diagnose

import (
	"context"
	"encoding/json"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
)

// reporter is a Source that answers with a cluster's reports.
type reporter struct {
	adminapi.Source
	reports *reports
}

func (r reporter) Call(_ context.Context, _, path string, _, answer any) error {
	var body any = r.reports.Cluster
	if strings.Contains(path, adminapi.ResourcesList) {
		body = map[string]any{adminapi.ResourcesList: r.reports.nodes}
	}
	text, err := json.Marshal(body)
	if err != nil {
		return err
	}
	return json.Unmarshal(text, answer)
}

func TestDrainsFailACheckIfItsStepWouldLeaveNoNodeForClients(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		members             string // v for a voter and s for a standby; a capital is drained
		check, status, text string
	}{
		{"v", "cluster", adminapi.CheckOK, "1 of 1"},
		{"V", "cluster", adminapi.CheckCritical, "no node takes clients"},
		{"vVv", "cluster", adminapi.CheckOK, "node 2 is drained"},
		{"VVvs", "cluster", adminapi.CheckCritical, "only node 3 takes clients"},
		{"VVV", "cluster", adminapi.CheckCritical, "no node takes clients"},
		{"VVVvv", "cluster", adminapi.CheckOK, "node 3 is drained"},
		{"vS", "cluster", adminapi.CheckOK, "1 of 1"},
		{"vS", "standby", adminapi.CheckCritical, "no standby would take clients"},
		{"VSss", "standby", adminapi.CheckOK, "node 2 is drained"},
	} {
		r := &reports{Cluster: adminapi.Cluster{Level: goodReports().Level}}
		for i, kind := range c.members {
			m := adminapi.Member{Node: uint64(i + 1), Role: "voter", Up: true, Lag: &adminapi.Lag{}}
			if kind == 's' || kind == 'S' {
				m.Role = adminapi.RoleStandby
			}
			r.Members = append(r.Members, m)
			r.nodes = append(r.nodes, adminapi.Resources{Node: m.Node, Drained: kind == 'V' || kind == 'S'})
		}
		f := Service{}.Check(t.Context(), reporter{reports: r}, adminapi.Check{Name: c.check})
		if f.Status != c.status || !strings.Contains(f.Text, c.text) {
			t.Errorf("check %s of %s: %+v; want %s, %q", c.check, c.members, f, c.status, c.text)
		}
	}
}

func TestClusterCheckSeesTheLinksBetweenOtherMembers(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		check, status, text string
		plant               func(*reports)
	}{
		{"cluster", adminapi.CheckOK, "node 1 leads (node 1 is mq1)", func(*reports) {}},
		{"cluster", adminapi.CheckCritical, "mq2 and mq3 cannot reach", func(r *reports) {
			r.nodes[1].Connected = []uint64{1}
		}},
		{"cluster", adminapi.CheckCritical, "leads; mq3 is down", func(r *reports) { r.Members[2].Up = false }},
		{"cluster", adminapi.CheckOK, "leads (", func(r *reports) { r.nodes[1].Connected = nil }},
		{"cluster", adminapi.CheckOK, "not checked: an older release", func(r *reports) {
			r.nodes[1].Connected = nil
			r.nodes[2].Connected = nil
		}},
		{"standby", adminapi.CheckCritical, "mq2 and mq3 cannot reach", func(r *reports) {
			for i := range r.Members[1:] {
				r.Members[i+1].Role = adminapi.RoleStandby
				r.Members[i+1].Lag = &adminapi.Lag{}
			}
			r.nodes[1].Connected = []uint64{1}
		}},
	} {
		r := goodReports()
		r.Leader = 1
		c.plant(r)
		f := Service{}.Check(t.Context(), reporter{reports: r}, adminapi.Check{Name: c.check})
		if f.Status != c.status || !strings.Contains(f.Text, c.text) {
			t.Errorf("%+v; want %s, %q", f, c.status, c.text)
		}
	}
}

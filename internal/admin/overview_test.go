package admin

import (
	"errors"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
)

func TestTheSummaryNamesTheWorstProblem(t *testing.T) {
	nodes := func(serving ...bool) (all []adminapi.NodeHealth) {
		for i, is := range serving {
			all = append(all, adminapi.NodeHealth{Member: adminapi.Member{Node: uint64(i + 1), Role: "voter"}, Serving: is})
		}
		return all
	}
	all, lagging := nodes(true, true, true), errors.New("oncemq: it lags")
	alarm := adminapi.Status{Leader: 1, Alarms: []string{"the disk is full"}}
	for _, tc := range []struct {
		o              adminapi.Overview
		notReady       error
		health, detail string
	}{
		{adminapi.Overview{Nodes: all}, nil, adminapi.HealthOK, "All 3 nodes are up"},
		{adminapi.Overview{Nodes: nodes(true)}, nil, adminapi.HealthOK, "single node"},
		{adminapi.Overview{
			Nodes: all, Totals: adminapi.Totals{InDoubt: 2},
		}, nil, adminapi.HealthWarning, "2 prepared transactions"},
		{adminapi.Overview{Nodes: all, Status: alarm}, nil, adminapi.HealthWarning, "the disk is full"},
		{adminapi.Overview{Nodes: nodes(true, false, true), Status: alarm}, nil, adminapi.HealthWarning, "node 2 is down"},
		{adminapi.Overview{Nodes: all}, lagging, adminapi.HealthCritical, "has no leader"},
		{adminapi.Overview{Nodes: all, Status: alarm}, lagging, adminapi.HealthCritical, "clients: it lags."},
		{adminapi.Overview{Nodes: nodes(true, false, false)}, nil, adminapi.HealthCritical, "only 1 of 3"},
	} {
		if health, summary := assess(&tc.o, tc.notReady); health != tc.health || !strings.Contains(summary, tc.detail) {
			t.Errorf("%s: %q, want %s: %q", health, summary, tc.health, tc.detail)
		}
	}
}

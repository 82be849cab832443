package admin

import (
	"errors"
	"strings"
	"testing"
)

func TestTheSummaryNamesTheWorstProblem(t *testing.T) {
	nodes := func(serving ...bool) (all []NodeHealth) {
		for i, is := range serving {
			all = append(all, NodeHealth{Member{Node: uint64(i + 1), Role: "voter"}, is})
		}
		return all
	}
	all, lagging := nodes(true, true, true), errors.New("oncemq: it lags")
	alarm := Status{Leader: 1, Alarms: []string{"the disk is full"}}
	for _, tc := range []struct {
		o              Overview
		notReady       error
		health, detail string
	}{
		{Overview{Nodes: all}, nil, HealthOK, "All 3 nodes are up"},
		{Overview{Nodes: nodes(true)}, nil, HealthOK, "single node"},
		{Overview{Nodes: all, Totals: Totals{InDoubt: 2}}, nil, HealthWarning, "2 prepared transactions"},
		{Overview{Nodes: all, Status: alarm}, nil, HealthWarning, "the disk is full"},
		{Overview{Nodes: nodes(true, false, true), Status: alarm}, nil, HealthWarning, "node 2 is down"},
		{Overview{Nodes: all}, lagging, HealthCritical, "has no leader"},
		{Overview{Nodes: all, Status: alarm}, lagging, HealthCritical, "clients: it lags."},
		{Overview{Nodes: nodes(true, false, false)}, nil, HealthCritical, "only 1 of 3"},
	} {
		if health, summary := tc.o.assess(tc.notReady); health != tc.health || !strings.Contains(summary, tc.detail) {
			t.Errorf("%s: %q, want %s: %q", health, summary, tc.health, tc.detail)
		}
	}
}

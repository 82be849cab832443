package node

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/cluster/replica"
)

func TestEachProblemRaisesItsOwnAlarm(t *testing.T) {
	for _, tt := range []struct {
		room replica.CapacityStatus
		lag  time.Duration
		want []string
	}{
		{replica.CapacityStatus{}, time.Second, nil},
		{replica.CapacityStatus{Disk: command.CapacityLow}, 0, []string{"disk is low on space"}},
		{replica.CapacityStatus{Disk: command.CapacityFull}, 0, []string{"nearly full"}},
		{
			replica.CapacityStatus{Disk: command.CapacityFull, Waiting: true},
			3 * time.Second,
			[]string{"stopped writing", "3s behind"},
		},
		{
			replica.CapacityStatus{Cluster: state.CapacityInfo{Disk: command.CapacityLow, Memory: command.CapacityFull}},
			0,
			[]string{"no credit", "are refused"},
		},
		{
			replica.CapacityStatus{Cluster: state.CapacityInfo{Disk: command.CapacityFull, Memory: command.CapacityLow}},
			0,
			[]string{"are refused", "no credit"},
		},
		{
			replica.CapacityStatus{Cluster: state.CapacityInfo{Memory: command.CapacityLow}, Heaviest: "orders"},
			0,
			[]string{`"orders" uses the most`},
		},
		{
			replica.CapacityStatus{Cluster: state.CapacityInfo{
				Memory: command.CapacityFull, Leftovers: state.LeftoverCause{Bytes: 7, User: "anna"},
			}},
			0,
			[]string{`7 of them are sessions and transaction tokens that clients have left behind, and user "anna"`},
		},
	} {
		got := alarms(tt.room, tt.lag, replica.ScrubStatus{})
		ok := len(got) == len(tt.want)
		for i := range got {
			ok = ok && strings.Contains(got[i], tt.want[i])
		}
		if !ok {
			t.Errorf("%+v: %q, want %q", tt.room, got, tt.want)
		}
	}
	if got := alarms(replica.CapacityStatus{}, 0,
		replica.ScrubStatus{Corruption: "a table"}); len(got) != 1 || !strings.Contains(got[0],
		"this node's data is corrupt: a table") {
		t.Errorf("%q", got)
	}
}

func TestEveryNodeNamesTheDiskThatCostsHistory(t *testing.T) {
	for self, isTight := range map[command.NodeID]bool{1: false, 2: true, 3: true} {
		status := replica.CapacityStatus{Cluster: state.CapacityInfo{SheddingFor: 2}, ShedsHistory: isTight}
		own, peers := historyAlarms(status, self)
		namesItself := strings.Contains(fmt.Sprint(own), fmt.Sprint("disk of node ", self))
		namesPeer := strings.Contains(fmt.Sprint(peers), "disk of node 2")
		if namesItself != isTight || namesPeer != (self != 2) {
			t.Errorf("node %d has the alarms %q, and for its peers %q", self, own, peers)
		}
	}
	if own, peers := historyAlarms(replica.CapacityStatus{}, 1); own != nil || peers != nil {
		t.Errorf("alarms although there is room: %q, %q", own, peers)
	}
}

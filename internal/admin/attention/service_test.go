package attention

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/refused"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// This file adds a service to a workload: its sends go through an outbox, and its instances run relays.

const misspelt = "works"

// service has the outbox's rows by address, in their order.
type service struct {
	rows   map[string][]row
	relays []*relay
	nodes  [3]refused.Outboxes
	// started counts the relays that there have been. lastBlocked has the last time at which a row could not go.
	started     int
	lastBlocked map[string]int64
}

type row struct {
	added      int64
	isTooLarge bool
}

// relay is an instance of the service. since is when it connected to its node.
type relay struct {
	id, node          int
	since, reportedAt int64
	reported          int // the addresses in its last report
}

func (w *workload) startRelay() {
	s := w.service
	s.started++
	s.relays = append(s.relays, &relay{id: s.started, node: w.random.IntN(len(s.nodes)), since: w.Now})
}

// addRows commits a burst. Now and then a message is too large, or its address is misspelt.
func (w *workload) addRows() {
	s := w.service
	for range w.sender.burst {
		s.rows[w.name] = append(s.rows[w.name], row{w.Now, w.oneIn(600)})
	}
	if w.oneIn(200) {
		s.rows[misspelt] = append(s.rows[misspelt], row{added: w.Now})
	}
}

// disturbService stops and starts instances, restarts nodes, and follows the runbook's cures.
func (w *workload) disturbService() {
	s := w.service
	switch n := w.random.IntN(200); {
	case n < 4:
		w.startRelay()
	case n < 7 && len(s.relays) > 0:
		s.relays = s.relays[1:]
	case n < 10:
		node := w.random.IntN(len(s.nodes))
		s.nodes[node] = refused.Outboxes{}
		for _, r := range s.relays {
			if r.node == node {
				r.node, r.since = (node+1)%len(s.nodes), w.Now
			}
		}
	case n < 14:
		s.rows[w.name] = slices.DeleteFunc(s.rows[w.name], func(x row) bool { return x.isTooLarge })
	case n == 14:
		w.do(&command.QueueCreate{Name: misspelt})
	}
}

// runRelays sends what the broker takes, and reports the rest.
func (w *workload) runRelays() {
	s := w.service
	if len(s.relays) == 0 {
		return
	}
	sends := map[string]func() bool{w.name: w.sendOne, misspelt: func() bool {
		send := &command.Send{Conn: w.conn, Link: 9999, Request: 1, Address: misspelt, Message: body(1)}
		return w.do(send)[0].Refusal == nil
	}}
	var lines []string
	for _, address := range []string{w.name, misspelt} {
		rows := s.rows[address]
		for len(rows) > 0 && !rows[0].isTooLarge && sends[address]() {
			rows = rows[1:]
		}
		if s.rows[address] = rows; len(rows) > 0 {
			s.lastBlocked[address] = w.Now
			lines = append(lines, fmt.Sprintf("%s\t%d\t1\t%d\trefused\n", address, len(rows), w.Now-rows[0].added))
		}
	}
	for _, r := range s.relays {
		if len(lines) != r.reported || (len(lines) > 0 && w.Now-r.reportedAt >= minute) {
			report, err := refused.ParseReport(fmt.Sprint(r.id, "\toutbox\n", strings.Join(lines, "")))
			testkit.Must(w.t, err)
			s.nodes[r.node].Note("shop", "", report, time.UnixMilli(w.Now))
			r.reported, r.reportedAt = len(lines), w.Now
		}
	}
}

// blockedEntries returns what the nodes' reports add to the list.
func (s *service) blockedEntries(now int64) (list []Concern) {
	var all []refused.Blocked
	for i := range s.nodes {
		all = append(all, s.nodes[i].Recent(time.UnixMilli(now))...)
	}
	for _, b := range refused.MergeBlocked(all) {
		list = append(list, DescribeBlocked(&b, true))
	}
	return list
}

// judge demands an entry that is as old as a row which has waited for five minutes, once a relay has had a minute.
// No declaration excuses that.
func (s *service) judge(address string, now int64) verdict {
	rows := s.rows[address]
	hasRelay := slices.ContainsFunc(s.relays, func(r *relay) bool { return now-r.since >= minute })
	return verdict{
		demands: hasRelay && len(rows) > 0 && now-rows[0].added >= 5*minute,
		forbids: now-s.lastBlocked[address] >= 4*minute,
	}
}

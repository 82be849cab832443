package metrics

import (
	"bufio"
	"cmp"
	"fmt"
	"io"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/oncemq/oncemq/internal/admin"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
)

// State is a copy of the replicated state's figures at the time of a scrape.
type State struct {
	counters  state.Counters
	traffic   state.Traffic
	branches  []state.BranchInfo
	all       []state.Watched
	chosen    []*state.Watched
	quotas    []quota
	bridges   []state.BridgeInfo
	routes    []state.RouteInfo
	schedules scheduleFigures
	leftovers []state.LeftoverInfo
	targets   []state.Watched // of dead letters
	// backupAge is in seconds, and nil if the feature level records no backups.
	backupAge *float64
	history   state.HistoryTotals
	problems  []state.Problem
	stallTime time.Duration
}

// Look copies the figures out of a state machine. at is the cluster's time, and stallTime the node's setting.
func Look(v *state.View, at time.Time, stallTime time.Duration) *State {
	now := at.UnixMilli()
	return &State{
		counters: v.Counters(), traffic: v.Traffic(), branches: v.Branches(), all: v.WatchAll(now),
		quotas: quotasOf(v, now), bridges: v.Bridges(now), routes: v.Routes(), leftovers: v.Leftovers(now),
		targets:   admin.DeadLetterTargets(v, now),
		backupAge: backupAgeOf(v, now),
		history:   v.HistoryTotals(),
		schedules: schedulesOf(v),
		problems:  v.Problems(now), stallTime: stallTime,
	}
}

func backupAgeOf(v *state.View, now int64) *float64 {
	if level, _ := v.Level(); !command.RecordedBackups.In(level) {
		return nil
	}
	if age, ok := v.BackupAge(now); ok {
		return new(float64(age) / 1000)
	}
	return new(math.Inf(1))
}

// Choose selects the queues that get their own series: the deepest ones, up to limit, among those that match
// only, which may be nil. Temporary queues are never selected, because each has a new name.
func (x *State) Choose(only *regexp.Regexp, limit int) {
	for i := range x.all {
		if q := &x.all[i]; !q.Temporary && (only == nil || only.MatchString(q.Name)) {
			x.chosen = append(x.chosen, q)
		}
	}
	if len(x.chosen) > limit {
		slices.SortFunc(x.chosen, func(a, b *state.Watched) int {
			return cmp.Or(cmp.Compare(b.Depth, a.Depth), cmp.Compare(a.Incarnation, b.Incarnation))
		})
		x.chosen = x.chosen[:limit]
	}
}

func (x *State) collect(s series) {
	var depth uint64
	for i := range x.all {
		depth += x.all[i].Depth
	}
	c, t := &x.counters, &x.traffic
	s.put("queues", "Queues and topics.", float64(len(x.all)))
	s.put("messages", "Messages in all queues and topics.", float64(depth))
	s.put("messages_accepted_total", "Messages stored, once for each address.", float64(t.Stored))
	s.put("messages_delivered_total", "Messages delivered to consumers.", float64(t.Delivered))
	s.put("messages_redelivered_total", "Deliveries of messages that a consumer may have seen before.",
		float64(t.Redelivered))
	s.put("messages_acknowledged_total", "Messages consumed.", float64(t.Consumed))
	s.put("messages_expired_total", "Messages that expired.", float64(c.ExpiredMessages))
	s.put("messages_dead_lettered_total", "Messages moved to a dead-letter queue.", float64(c.DeadLettered))
	s.put("messages_deduplicated_total", "Duplicate or resent messages that were not stored again.",
		float64(c.Duplicates+c.Resent))
	s.put("messages_displaced_total",
		"Messages replaced by newer ones in a ring or last-value queue, and dropped late replies.",
		float64(c.Displaced))
	s.put("messages_presettled_lost_total", "Pre-settled messages that a failed node may not have delivered.",
		float64(c.LostPresettled))
	s.put("duplicate_ids_forgotten_total",
		"Duplicate IDs evicted for lack of memory, within an explicit duplicate-ids or an address's newest 20,000.",
		float64(c.ForgottenIDs))
	s.by("tx_total", "Transactions by outcome.", "result", map[string]uint64{"committed": c.Committed, "rolled_back": c.RolledBack})
	prepared, oldest := 0, 0.0
	for _, b := range x.branches {
		if b.Decided == 0 {
			prepared, oldest = prepared+1, max(oldest, time.Since(time.UnixMilli(b.Prepared)).Seconds())
		}
	}
	s.put("tx_prepared", "Prepared transactions waiting for a decision.", float64(prepared))
	s.put("tx_heuristic", "Heuristic outcomes not yet reported to their owners.", float64(len(x.branches)-prepared))
	s.put("tx_oldest_prepared_age_seconds", "Age of the oldest prepared transaction.", oldest)
	var leftoverBytes uint64
	for i := range x.leftovers {
		leftoverBytes += x.leftovers[i].Bytes
	}
	s.put("leftover_bytes", "Memory of transaction tokens, and of sessions and resend windows without a connection.",
		float64(leftoverBytes))
	if x.backupAge != nil {
		s.put("backup_age_seconds", "Age of the last backup that was stored and verified; +Inf if there is none.",
			*x.backupAge)
	}
	s.put("history_bytes", "Estimated disk space of all histories.", float64(x.history.Disk))
	s.put("history_memory_bytes", "Memory of all histories, which gives way to other uses.", float64(x.history.Memory))
	s.by("history_dropped_total", "Records dropped before their time, by the resource that ran short.", "cause",
		map[string]uint64{"disk": x.history.ShedForDisk, "memory": x.history.ShedForMemory})
	x.collectProblems(s)
	for i := range x.quotas {
		x.quotas[i].collect(s)
	}
	for _, q := range x.targets {
		s.put("dead_letter_target_info", "Always 1, for each dead-letter-address whose name does not begin with DLQ.",
			1, "queue", q.Name)
	}
	x.schedules.collect(s)
	for i := range x.routes {
		collectRoute(s, &x.routes[i])
	}
	for i := range x.bridges {
		collectBridge(s, &x.bridges[i])
	}
}

// queueSeries lists the series of a queue. An entry without help continues the family of the entry before it.
var queueSeries = []struct {
	name, help, label string
	value             func(*state.Watched) uint64
}{
	{
		"messages", "Messages in the queue, by state; those held by prepared transactions are in flight.",
		`,state="ready"`, func(q *state.Watched) uint64 { return q.Depth - min(q.Depth, q.InFlight+q.Delayed) },
	},
	{"messages", "", `,state="inflight"`, func(q *state.Watched) uint64 { return q.InFlight }},
	{"messages", "", `,state="delayed"`, func(q *state.Watched) uint64 { return q.Delayed }},
	{
		"on_hold_messages", "Those of the delayed messages that have failed, and wait for an operator; absent without any.",
		"", func(q *state.Watched) uint64 { return q.OnHold },
	},
	{"bytes", "Total size of the queue's messages.", "", func(q *state.Watched) uint64 { return q.Bytes }},
	{"consumers", "Consumers attached to the queue.", "", func(q *state.Watched) uint64 { return uint64(q.Links) }},
	{
		"age_seconds", "How long the oldest unconsumed message has been due, even if it is prefetched or being retried.", "",
		func(q *state.Watched) uint64 { return q.Due },
	},
	{
		"oldest_message_age_seconds", "How long the next message has waited.", "",
		func(q *state.Watched) uint64 { return q.Waiting },
	},
	{
		"oldest_unsettled_age_seconds", "Longest time that a consumer has left a delivery unsettled.", "",
		func(q *state.Watched) uint64 { return q.Unsettled },
	},
	{"accepted_total", "Messages stored in the queue.", "", func(q *state.Watched) uint64 { return q.Stored }},
	{
		"acknowledged_total", "Messages consumed from the queue.", "",
		func(q *state.Watched) uint64 { return q.Consumed },
	},
	{
		"dropped_total", "Messages that the queue has dropped, by reason; absent until there is one.",
		`,reason="expired"`, func(q *state.Watched) uint64 { return q.Expired },
	},
	{"dropped_total", "", `,reason="displaced"`, func(q *state.Watched) uint64 { return q.Displaced }},
	{"history_records", "Records in the queue's history.", "", func(q *state.Watched) uint64 { return q.History.Records }},
	{
		"history_bytes", "Total size of the messages in the queue's history.", "",
		func(q *state.Watched) uint64 { return q.History.Bytes },
	},
	{
		"history_oldest_timestamp_seconds", "The time to which the queue's history reaches back without a gap.", "",
		func(q *state.Watched) uint64 { return uint64(max(q.History.Oldest, q.History.CompleteSince) / 1000) },
	},
}

var escaper = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`)

// writeQueues writes the text format by hand. The Prometheus library would allocate, hash and sort an object
// for each of thousands of series in every scrape.
func (x *State) writeQueues(to io.Writer) {
	w := bufio.NewWriterSize(to, 64<<10)
	for _, f := range queueSeries {
		name, kind := prefix+"queue_"+f.name, "gauge"
		if strings.HasSuffix(name, "_total") {
			kind = "counter"
		}
		if f.help != "" {
			fmt.Fprintf(w, "# HELP %s %s\n# TYPE %[1]s %[3]s\n", name, f.help, kind)
		}
		for _, q := range x.chosen {
			if q.History.Records == 0 && strings.HasPrefix(f.name, "history_") {
				continue
			}
			if (f.name == "dropped_total" || f.name == "on_hold_messages") && f.value(q) == 0 {
				continue
			}
			for _, text := range []string{name, `{queue="`, escaper.Replace(q.Name), `"`, f.label, "} "} {
				w.WriteString(text)
			}
			w.Write(append(strconv.AppendUint(w.AvailableBuffer(), f.value(q), 10), '\n'))
		}
	}
	_ = w.Flush() // an error means that the scraper has gone
}

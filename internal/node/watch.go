package node

import (
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"regexp"
	"strings"
	"time"

	"github.com/oncemq/oncemq/internal/admin"
	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/admin/events"
	"github.com/oncemq/oncemq/internal/admin/metrics"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/message"
)

const (
	// watchEvery is how often the leader polls the state for conditions that produce no event by themselves.
	watchEvery = 2 * time.Second
	// eventTTL is the TTL of published events, in milliseconds. It limits the growth of an unread subscription.
	eventTTL = 24 * 60 * 60 * 1000
)

func (n *Node) leads() bool {
	st := n.replica.Status()
	return st.Leader == st.Node
}

// scrape serves /metrics. If the state machine does not respond soon, scrape returns the node's own series
// alone, because that is when they are needed most.
func (n *Node) scrape(w http.ResponseWriter, r *http.Request, only *regexp.Regexp) {
	p := n.opts.process
	var own *metrics.Node
	maxQueues := adminapi.MaxPage
	if only == nil {
		maxQueues, own = p.watch.Load().MetricsQueues, &metrics.Node{
			Status: n.view.Status(), Replica: n.replica.Status(), Server: n.server.Stats(), Ready: n.view.Ready(), Events: p.log.Counts(),
			Insecure: n.opts.Config.Insecure, BackedUp: p.backedUp.Load(), LoginSources: n.users.logins.Sources(),
			Busy: n.replica.Busy(),
		}
	}
	var replicated *metrics.State
	if n.leads() {
		ctx, cancel := context.WithTimeout(r.Context(), watchEvery)
		defer cancel()
		look := func(v *state.View) *metrics.State {
			return metrics.Look(v, n.replica.ClusterTime(time.Now()), p.watch.Load().StallTime)
		}
		if replicated, _ = admin.Ask(ctx, n.replica.ReadStale, look); replicated != nil {
			replicated.Choose(only, maxQueues)
		}
	}
	p.metrics.Serve(w, r, own, replicated)
}

// watch publishes events and polls the state, until ctx ends.
func (n *Node) watch(ctx context.Context) {
	tick := time.NewTicker(watchEvery)
	defer tick.Stop()
	var last *observation
	var expiry expiryLog
	full := fullLog{}
	for {
		select {
		case e := <-n.opts.process.log.Stream():
			n.publish(ctx, &e)
		case <-tick.C:
			last = n.poll(ctx, last)
			n.watchPolicies(ctx)
			n.watchFull(ctx, full)
			if l := n.opts.process.tls; l != nil {
				expiry.report(n.opts.Logger, l.Expires().UTC(), time.Now())
			}
		case <-ctx.Done():
			return
		}
	}
}

// watchPolicies raises or clears the alarm about a stored policy that exceeds a user's grants.
func (n *Node) watchPolicies(ctx context.Context) {
	found, err := admin.Ask(ctx, n.replica.ReadStale, func(v *state.View) *state.Overreach {
		if o, ok := v.Overreach(); ok {
			return &o
		}
		return nil
	})
	if err == nil {
		n.view.overreach.Store(found)
	}
}

// publish sends an event to its topic, at most once. It does nothing if the topic has no subscriber or the
// cluster is low on disk or memory.
func (n *Node) publish(ctx context.Context, e *events.Event) {
	topic := command.EventsPrefix + e.Code
	if heard, _ := admin.Ask(ctx, n.replica.ReadStale, func(v *state.View) bool {
		return v.HasSubscribers(topic) &&
			v.Capacity() == command.CapacityOK
	}); !heard {
		return
	}
	body, _ := json.Marshal(e) // an event consists of strings and numbers
	m := message.AppendHeader(nil, &message.Header{Priority: message.DefaultPriority, TTL: message.Some(uint32(eventTTL))})
	m = message.AppendProperties(m, &message.Properties{To: topic, Subject: e.Code})
	m = message.AppendApplicationProperties(m, message.Map{
		{Key: "event", Value: e.Code},
		{Key: "level", Value: e.Level},
		{Key: "node", Value: int64(n.opts.Config.Node)},
		{Key: "node_name", Value: adminapi.Names(n.replica.Names()).Of(n.opts.Config.Node)},
	})
	// A failure is not logged, because that would create another event to publish.
	_, _ = n.replica.Request(ctx, &command.Publish{Address: topic, Message: message.AppendAMQPValue(m, string(body))})
}

// observation is what the leader found in one poll of the state.
type observation struct {
	at       time.Time
	dead     uint64
	deadFrom []string // the addresses that dead letters have left since the last poll
	branches []state.BranchInfo
	history  state.HistoryTotals
	tight    command.NodeID // whose disk makes history give way, or 0
}

// poll logs new dead letters, dropped history and newly overdue prepared transactions since last, which may be nil.
// It also rolls back prepared transactions that have exceeded prepared-timeout. It returns nil on a follower.
func (n *Node) poll(ctx context.Context, last *observation) *observation {
	if !n.leads() {
		return nil
	}
	dead := cmp.Or(last, new(observation)).dead
	now, _ := admin.Ask(ctx, n.replica.ReadStale, func(v *state.View) *observation {
		return &observation{
			at: n.replica.ClusterTime(time.Now()), dead: v.Counters().DeadLettered, branches: v.Branches(),
			history: v.HistoryTotals(), tight: v.CapacityInfo().SheddingFor, deadFrom: v.DeadLetterSources(dead),
		}
	})
	if now == nil || last == nil {
		return now
	}
	log, timeout := n.opts.Logger, n.opts.process.watch.Load().PreparedTimeout
	if now.dead > last.dead {
		log.Warn("messages were dead-lettered", "event", "message.dead-lettered", "messages", now.dead-last.dead,
			"queue", strings.Join(now.deadFrom, ", "))
	}
	disk, memory := now.history.ShedForDisk-last.history.ShedForDisk, now.history.ShedForMemory-last.history.ShedForMemory
	if disk+memory > 0 {
		log.Warn("history was dropped early to make room; lower history or history-bytes, or add disk space or memory",
			"event", "queue.history-dropped", "for_disk", disk, "for_memory", memory,
			"disk_of", uint64(cmp.Or(now.tight, last.tight)))
	}
	for _, b := range now.branches {
		switch since := time.UnixMilli(b.Prepared); {
		case b.Decided != 0:
		case timeout != 0 && now.at.Sub(since) >= timeout:
			e, err := n.replica.Request(ctx, &command.Branch{Action: command.BranchRollback, Principal: b.Principal, XID: b.XID})
			if err == nil && e.Outcome == command.TxRolledBack {
				log.Warn("a prepared transaction was rolled back by prepared-timeout", "event", "audit.heuristic", "owner", b.Principal, "xid", admin.ShowXID(b.XID))
			}
		case now.at.Sub(since) >= admin.InDoubtAfter && last.at.Sub(since) < admin.InDoubtAfter:
			log.Warn("a prepared transaction is waiting for its owner", "event", "transaction.in-doubt", "owner",
				b.Principal, "xid", admin.ShowXID(b.XID))
		}
	}
	return now
}

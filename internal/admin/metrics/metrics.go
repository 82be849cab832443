// Package metrics produces a node's Prometheus metrics (docs/reference/metrics.md).
//
// Only four histograms and one counter are updated on the message path. Everything else is read at scrape time
// from state that the node keeps anyway. The number of series is bounded. Only the leader reports the series of
// the replicated state, so a sum over all nodes is correct.
package metrics

import (
	"cmp"
	"encoding/hex"
	"net/http"
	"runtime"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/cluster/replica"
	"github.com/oncemq/oncemq/internal/server"
)

const prefix = "oncemq_"

// Metrics holds the collectors that persist between scrapes. It is safe for concurrent use.
type Metrics struct {
	started                          time.Time
	registry                         *prometheus.Registry
	sync, group, duration, discharge prometheus.Histogram
	bytes                            prometheus.Counter
	latest                           latestSyncs
}

// New returns Metrics with all counts at zero.
func New() *Metrics {
	m := &Metrics{started: time.Now(), registry: prometheus.NewRegistry()}
	histogram := func(name, help string, from, factor float64, count int) prometheus.Histogram {
		h := prometheus.NewHistogram(prometheus.HistogramOpts{Name: prefix + name, Help: help, Buckets: prometheus.ExponentialBuckets(from, factor, count)})
		m.registry.MustRegister(h)
		return h
	}
	m.sync = histogram("wal_fsync_seconds", "Time to append to the log, including the fsync.", 0.000125, 2, 16)
	m.group = histogram("wal_group_commit_size", "Log entries per fsync.", 1, 2, 8)
	m.duration = histogram("tx_duration_seconds", "Time from the start of a transaction to its outcome.", 0.001, 4, 11)
	m.discharge = histogram("raft_commit_latency_seconds",
		"Time from the arrival of a commit or rollback request until this node has applied it.", 0.00025, 2, 16)
	m.bytes = prometheus.NewCounter(prometheus.CounterOpts{Name: prefix + "wal_bytes_total", Help: "Bytes of entries appended to the log."})
	m.registry.MustRegister(m.bytes, collectors.NewGoCollector(),
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	return m
}

// Synced records one synced append to the log. It implements replica.Options.Synced.
func (m *Metrics) Synced(took time.Duration, entries, bytes int) {
	m.sync.Observe(took.Seconds())
	m.latest.add(took)
	m.group.Observe(float64(entries))
	m.bytes.Add(float64(bytes))
}

// Decided records the duration of one transaction and of its commit or rollback. It implements
// gateway.Config.Decided.
func (m *Metrics) Decided(total, discharge time.Duration) {
	m.duration.Observe(total.Seconds())
	m.discharge.Observe(discharge.Seconds())
}

// Node is a node's status at the time of a scrape.
type Node struct {
	Status  adminapi.Status
	Replica replica.Status
	Busy    replica.Busy
	Server  server.Stats
	// Ready has the results of the /readyz checks, and Events the number of events by code.
	Ready  map[string]error
	Events map[string]uint64
	// Insecure reports that other machines can reach a listener without TLS. BackedUp is the Unix time of this
	// process's last backup in seconds, or 0.
	Insecure bool
	BackedUp int64
	// LoginSources has the failure of each source of external users, or nil.
	LoginSources map[string]error
}

// Serve responds to a scrape. If n is nil, it writes only the per-queue series. s is nil unless the node is the
// leader.
func (m *Metrics) Serve(w http.ResponseWriter, r *http.Request, n *Node, s *State) {
	w.Header().Set("Content-Type", "text/plain; version=0.0.4; charset=utf-8")
	if n != nil {
		now := prometheus.NewRegistry()
		now.MustRegister(collector(func(out series) {
			out.put("uptime_seconds", "Time since the node started.", time.Since(m.started).Seconds())
			n.collect(out)
			n.collectClients(out)
			if s != nil {
				s.collect(out)
			}
		}))
		r = r.Clone(r.Context())
		r.Header = http.Header{} // forces uncompressed text, to which the queue series can be appended
		promhttp.HandlerFor(prometheus.Gatherers{m.registry, now},
			promhttp.HandlerOpts{ErrorHandling: promhttp.ContinueOnError}).ServeHTTP(w, r)
	}
	if s != nil {
		s.writeQueues(w)
	}
}

// collector is an unchecked prometheus.Collector: it describes no metrics in advance.
type collector func(series)

func (collector) Describe(chan<- *prometheus.Desc)       {}
func (c collector) Collect(out chan<- prometheus.Metric) { c(out) }

type series chan<- prometheus.Metric

// put emits one sample. labels alternates names and values. A name that ends in _total is a counter, and any
// other a gauge.
func (s series) put(name, help string, value float64, labels ...string) {
	kind, named := prometheus.GaugeValue, prometheus.Labels{}
	if strings.HasSuffix(name, "_total") {
		kind = prometheus.CounterValue
	}
	for i := 0; i < len(labels); i += 2 {
		named[labels[i]] = strings.ToValidUTF8(labels[i+1], "?")
	}
	s <- prometheus.MustNewConstMetric(prometheus.NewDesc(prefix+name, help, nil, named), kind, value)
}

// by emits one sample for each value of a label.
func (s series) by(name, help, label string, values map[string]uint64) {
	for of, n := range values {
		s.put(name, help, float64(n), label, of)
	}
}

func zeroOrOne(is bool) float64 {
	if is {
		return 1
	}
	return 0
}

func (n *Node) collect(s series) {
	r, capacity := &n.Replica, &n.Status.Capacity
	s.put("up", "Always 1.", 1)
	s.put("build_info", "Always 1; the labels give the broker and Go versions.", 1, "version", n.Status.Version,
		"goversion", runtime.Version())
	s.put("node_info", "Always 1; the labels give the node and cluster IDs.", 1, "node",
		strconv.FormatUint(n.Status.Node, 10), "cluster", hex.EncodeToString(r.Cluster[:]))
	names := adminapi.Names(r.Names)
	s.put("node_name_info", "Always 1; the labels give the node's ID and name.", 1,
		"node", strconv.FormatUint(n.Status.Node, 10), "name", cmp.Or(n.Status.Name, names.Of(n.Status.Node)))
	for check, err := range n.Ready {
		s.put("ready", "1 if the /readyz check passes.", zeroOrOne(err == nil), "check", check)
	}
	s.put("alarms", "Number of active alarms in the node's status.", float64(len(n.Status.Alarms)))
	s.put("insecure", "1 if a listener without TLS is reachable from other machines, or safety is off.",
		zeroOrOne(n.Insecure || r.SafetyOff))
	s.by("events_total", "Events by code.", "event", n.Events)
	s.put("raft_term", "Current Raft term.", float64(r.Term))
	s.put("raft_commit_index", "Index of the last entry known to be committed.", float64(r.Commit))
	s.put("raft_applied_index", "Index of the last entry applied.", float64(r.Applied))
	s.put("raft_is_leader", "1 if this node is the leader.", zeroOrOne(r.Leader == r.Node))
	s.put("raft_has_leader", "1 if this node knows a leader.", zeroOrOne(r.Leader != 0))
	s.put("raft_leader_changes_total", "Leader changes seen by this node.", float64(n.Events["raft.leader"]))
	s.put("raft_apply_lag_seconds", "Time since the oldest unapplied entry was committed.", r.Lag.Seconds())
	n.collectStages(s)
	slow := len(r.Slow) > 0 && r.Slow[0].Node == r.Node
	s.put("node_slow", "1 if this node is much slower than the others.", zeroOrOne(slow))
	s.put("clock_skew_seconds", "How far this node's clock is ahead of the others', or behind; 0 below 5 s.",
		r.Clock.Skew.Seconds())
	for _, p := range r.Peers {
		peer := strconv.FormatUint(uint64(p.Node), 10)
		s.put("raft_peer_up", "1 if the peer is connected, and was heard in the last 5 s.", zeroOrOne(p.Reachable),
			"peer", peer)
		s.put("peer_name_info", "Always 1; the labels give another member's ID and name.", 1,
			"peer", peer, "peer_name", names.Of(uint64(p.Node)))
		if r.Leader == r.Node {
			s.put("raft_follower_lag_entries",
				"Committed entries that the peer lacks; may overstate by about 0.1 s of entries. Leader only.",
				float64(r.Commit-min(r.Commit, p.Match)), "peer", peer)
		}
	}
	n.collectStandbys(s)
	s.put("disk_free_bytes", "Free space on the data directory's disk.", float64(capacity.DiskFree))
	s.put("disk_size_bytes", "Size of the data directory's disk.", float64(capacity.DiskTotal))
	s.put("disk_reclaimable_bytes", "Space that consumed, purged and expired messages still take in the state's files.",
		float64(capacity.DiskReclaimable))
	s.put("disk_limit_bytes", "Space reserved so that queues can be drained when the disk is full.",
		float64(capacity.DiskReserve))
	s.by("store_bytes", "Size of the log on disk, and accounted size of the state in memory.", "kind",
		map[string]uint64{"log": uint64(r.LogBytes), "memory": capacity.MemoryUsed})
	s.put("memory_limit_bytes", "Memory that the state may use, set by the smallest node.", float64(capacity.MemoryBudget))
	s.put("senders_blocked", "1 while disk or memory is low, so senders to backlogs get no credit.",
		zeroOrOne(capacity.Cluster != "ok"))
	for _, c := range n.Status.Certificates {
		s.put("cert_expiry_timestamp_seconds", "Expiry time of the listener's certificate.", float64(c.Expires.Unix()),
			"listener", c.For)
	}
	for source, err := range n.LoginSources {
		s.put("login_source_up", "1 if the directory (ldap) or all identity providers (oidc) pass this node's checks.",
			zeroOrOne(err == nil), "source", source)
	}
	s.put("backup_last_success_timestamp_seconds",
		"Time when this process last sent a whole backup, stored or not; 0 if never.", float64(n.BackedUp))
}

func (n *Node) collectStages(s series) {
	stages := map[string]time.Duration{"raft": n.Busy.Raft, "append": n.Busy.Append, "apply": n.Busy.Apply}
	for stage, busy := range stages {
		s.put("stage_busy_seconds_total",
			"Working time of a serial stage (raft, append or apply), without fsyncs. At a rate of 1, it limits the cluster.",
			busy.Seconds(), "stage", stage)
	}
}

func (n *Node) collectStandbys(s series) {
	r := &n.Replica
	s.put("standby", "1 if this node is a standby.", zeroOrOne(r.Standby))
	if r.Leader != r.Node {
		return
	}
	for _, l := range r.Standbys {
		peer := strconv.FormatUint(uint64(l.Node), 10)
		s.put("standby_lag_seconds", "Age of the oldest committed entry that the standby lacks. Leader only.",
			l.Time.Seconds(), "peer", peer)
		s.put("standby_lag_bytes", "Bytes of the log that the standby lacks. Leader only.", float64(l.Bytes), "peer", peer)
		s.put("standby_lag_unknown", "1 if the standby needs a snapshot or has confirmed no copy yet. Leader only.",
			zeroOrOne(l.Unknown), "peer", peer)
	}
}

func (n *Node) collectClients(s series) {
	c := &n.Server
	s.put("connections", "Open client connections.", float64(c.Connections))
	s.by("protocol_connections", "Client connections that are logged in, by protocol.", "protocol", c.Protocols)
	s.by("protocol_faults_total", "Client connections closed for invalid data, by protocol.", "protocol", c.Faults)
	s.put("connections_opened_total", "Client connections accepted.", float64(c.Accepted))
	s.by("connections_closed_total", "Client connections closed, by reason: refused, never opened, or other.", "reason",
		c.Closed)
	s.by("client_refusals_total", "Refused logins, connections, links, sends and commits, by reason. "+
		"Full queues are left out, and a batch counts once.", "reason", c.Refusals)
	collectBlocked(s, c.Blocked)
	s.put("sessions", "Open client sessions.", float64(c.Sessions))
	s.by("links", "Attached links, by the client's role.", "role",
		map[string]uint64{"sender": uint64(c.Senders), "receiver": uint64(c.Receivers)})
	s.put("tx_open", "Undecided transactions of this node's clients.", float64(c.Transactions))
	s.put("link_credit_exhausted_total", "Times that a sender had to wait for credit.", float64(c.Starved))
	s.put("messages_received_total", "Messages that clients sent to this node, whether stored or not.",
		float64(c.Received))
	s.put("messages_rejected_total", "Messages sent to this node outside a transaction and refused.",
		float64(c.Rejected))
	for _, share := range c.Memory {
		use := share.Use.String()
		s.put("client_memory_bytes", "Memory that clients hold, by use: input, output, buffers, queued or bridges.",
			float64(share.Bytes), "use", use)
		s.put("client_memory_limit_bytes", "Memory from which clients take turns.", float64(share.Limit), "use", use)
		s.put("client_memory_waiting", "Clients that wait for memory.", float64(share.Waiting), "use", use)
	}
	for login, count := range c.Logins {
		s.put("auth_attempts_total", "Login attempts of clients.", float64(count), "mechanism", login.Mechanism,
			"result", login.Result)
	}
}

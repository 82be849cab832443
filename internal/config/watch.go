package config

import (
	"cmp"
	"log/slog"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/oncemq/oncemq/internal/input"
)

// WatchFlags is the unparsed form of Watch. An empty value selects the default.
type WatchFlags struct {
	LogFormat, LogLevel, AuditLog, MetricsQueues string
	PreparedTimeout, StallTime                   time.Duration
}

// Watch holds the settings for logs, metrics and the supervision of prepared transactions.
type Watch struct {
	// LogFormat is text, json or auto. AuditLog is a file's path, or empty.
	LogFormat, AuditLog string
	// LogLevels has the minimum level by component. The key "" applies to all other components.
	LogLevels map[string]slog.Level
	// MetricsQueues is the number of queues that get their own metric series.
	MetricsQueues int
	// PreparedTimeout is the time after which the leader rolls back a prepared transaction. 0 means never
	// (C15).
	PreparedTimeout time.Duration
	// StallTime is how long messages may make no progress before they need attention.
	StallTime time.Duration
}

// Components are the first words of event codes, such as raft in raft.leader.
var Components = []string{
	"audit", "bridge", "clock", "cluster", "config", "connection", "disk", "message", "node", "queue", "raft",
	"snapshot", "tls", "transaction",
}

func (w *Watch) parse(f WatchFlags) (faults []error) {
	*w = Watch{
		LogFormat: strings.ToLower(cmp.Or(f.LogFormat, "auto")), AuditLog: f.AuditLog,
		LogLevels: map[string]slog.Level{}, PreparedTimeout: f.PreparedTimeout,
		StallTime: cmp.Or(f.StallTime, 5*time.Minute),
	}
	if !slices.Contains([]string{"auto", "text", "json"}, w.LogFormat) {
		faults = append(faults, Fault("log-format", f.LogFormat, "not a format", "text, json or auto"))
	}
	for item := range strings.SplitSeq(cmp.Or(f.LogLevel, "info"), ",") {
		component, name, named := input.Assignment(item)
		if !named {
			component, name = "", component
		}
		var level slog.Level
		if level.UnmarshalText([]byte(name)) != nil || (named && !slices.Contains(Components, component)) {
			faults = append(faults, Fault("log-level", item, "not a level",
				"debug, info, warn or error, or COMPONENT=LEVEL with one of the components "+
					strings.Join(Components, ", ")))
		}
		w.LogLevels[component] = level
	}
	queues, err := input.Number(cmp.Or(f.MetricsQueues, "1000"))
	if err != nil {
		faults = append(faults, Fault("metrics-queues", f.MetricsQueues, err.Error(), "0 or more"))
	}
	w.MetricsQueues = int(min(queues, math.MaxInt))
	if f.PreparedTimeout != 0 && f.PreparedTimeout < time.Second {
		faults = append(faults, Fault("prepared-timeout", f.PreparedTimeout.String(), "too short", "1s or more, such as 24h"))
	}
	if w.StallTime < time.Second {
		faults = append(faults, Fault("stall-time", f.StallTime.String(), "too short", "1s or more, such as 10m"))
	}
	return faults
}

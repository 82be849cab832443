package config

import (
	"slices"
)

// Trait is a set of flags that describe a Setting.
type Trait uint8

// These are the traits.
const (
	// Switch marks a setting that is true or false.
	Switch Trait = 1 << iota
	// Reloads marks a setting that can change without a restart.
	Reloads
	// Hidden marks a setting for tests, which help and the reference omit.
	Hidden
	// Path marks a setting that names a file or a directory.
	Path
	// Numeric marks a setting that is a number or a size.
	Numeric
)

// Setting describes one setting of a node. It has the same name as a flag, as a key of the file and in --set.
// EnvName gives its environment variable.
type Setting struct {
	Name, Default string
	Traits        Trait
	// field is a *string, *bool, *time.Duration or optionalSwitch that points into a ServeFlags.
	field any
	// Usage is a line of help, with the name of the value in backquotes.
	Usage string
}

// Settings returns all settings in a new slice. No setting is a secret, because secrets are read from files.
func Settings() []Setting { return new(ServeFlags).settings() }

func (f *ServeFlags) settings() []Setting {
	return slices.Concat(f.listenerSettings(), f.protocolSettings(), f.nodeSettings(), f.operationSettings(),
		f.loginSettings(), f.securitySettings())
}

func (f *ServeFlags) listenerSettings() []Setting {
	return []Setting{
		{"node", "", Numeric, &f.Node, "this node's `ID`, 1 or higher; never reuse one for another node (default: " +
			"the ID in the data directory, or 1)"},
		{"data", DefaultData, Path, &f.Data, "data `DIR`; each node needs its own"},
		{"listen", DefaultListen, 0, &f.Listen, "loopback `ADDR` for clients without TLS, or \"off\""},
		{"listen-tls", "", 0, &f.ListenTLS, "`ADDR` for clients with TLS (default: none)"},
		{"listen-ws", "", 0, &f.ListenWS, "loopback `ADDR` for AMQP and STOMP over WebSocket without TLS (default: none)"},
		{"listen-wss", "", 0, &f.ListenWSS, "`ADDR` for AMQP and STOMP over WebSocket with TLS (default: none)"},
		{"ws-origin", "", 0, &f.WSOrigins, "comma-separated `HOSTS` whose web pages may connect over WebSocket, " +
			"such as app.example.org,*.example.net (default: the node's own host)"},
		{
			"tls-cert", "", Reloads | Path, &f.TLSCert,
			"PEM `FILE` with the certificate chain for the client and admin TLS listeners",
		},
		{"tls-key", "", Reloads | Path, &f.TLSKey, "PEM `FILE` with the private key for --tls-cert"},
		{"tls-client-ca", "", Reloads | Path, &f.TLSClientCA, "PEM `FILE` with the CAs that sign client " +
			"certificates; a client whose certificate names a user (SAN) needs no password"},
		{
			InsecureFlag, "false", Switch, &f.Insecure,
			"allow the client listeners without TLS on addresses that other machines can reach",
		},
		{
			InsecureDevFlag, "false", Switch, &f.InsecureDev,
			"run a throwaway node for a container: like --dev, but --listen and --admin default to all interfaces, " +
				"so anyone who can reach them has full access",
		},
		{
			"sasl-plain", "", Switch | Reloads,
			optionalSwitch{&f.Plain, &f.plainGiven},
			"allow passwords in clear, over TLS or from this machine: SASL PLAIN, Open MQ's basic login, " +
				"and the login of STOMP, ActiveMQ, HornetQ and Artemis clients (default: over TLS only, and only with " +
				"external users or in a cluster newer than v0.3)",
		},
	}
}

func (f *ServeFlags) nodeSettings() []Setting {
	return []Setting{
		{
			"peer-listen", "", 0, &f.PeerListen,
			"`ADDR` to listen on for other nodes (default: from this node's entry in --members or --peers, or " +
				DefaultPeerListen + ")",
		},
		{"peers", "", 0, &f.Peers, "peer addresses of all nodes including this one, " +
			"as `1=ADDR,2=ADDR,3=ADDR` (default: the members recorded in the data directory, or a single node)"},
		{
			"peer-hints", "", 0, &f.PeerHints,
			"new peer addresses of other nodes, as `2=ADDR,3=ADDR`; needed only if all nodes have moved at once",
		},
		{"avoid-leading", "false", Switch, &f.AvoidLeading, "lead only if no other voter can, and be the last choice " +
			"for clients that are moved; for a voter at a distant site"},
		{"avoid-leading-nodes", "", 0, &f.AvoidLeadingNodes, "comma-separated `NAMES` from --members; " +
			"turns --avoid-leading on if it has this node's name, for nodes that share their settings"},
		{"name", "", 0, &f.Name, "display `NAME` of this node (default: its current name)"},
		{
			"advertise", "", 0, &f.Advertise,
			"`ADDR` that clients use to reach --listen; the host may be a DNS name (default: --listen)",
		},
		{
			"advertise-tls", "", 0, &f.AdvertiseTLS,
			"`ADDR` that clients use to reach --listen-tls (default: --listen-tls)",
		},
		{
			"advertise-peer", "", 0, &f.AdvertisePeer,
			"`ADDR` that other nodes use to reach --peer-listen (default: its entry in --members, or --peer-listen)",
		},
		{"admin", DefaultAdmin, 0, &f.Admin, "loopback `ADDR` of the HTTP admin API"},
		{"admin-tls", "", 0, &f.AdminTLS, "`ADDR` of the admin API with TLS, for other machines (default: none)"},
		{
			"scrub-every", "", 0, &f.ScrubEvery,
			"`TIME` in which the whole log and state are read to detect corruption, 1s to 2160h (default: 24h)",
		},
		{
			"dev", "false", Switch, &f.Dev,
			"development mode: no authentication, profiling enabled, loopback addresses only",
		},
		{"definitions", "", Path, &f.Definitions, "definitions `FILE` that a node with --dev or --insecure-dev applies " +
			"at each start, before it admits clients; its users, roles and bridges are skipped"},
		{"safety", DefaultSafety, 0, &f.Safety, "`MODE` \"off\" acknowledges before replication and fsync and can " +
			"lose messages; only for the demo, with an empty directory"},
		{"retain-log", "", Numeric, &f.RetainLog, "`BYTES` of log to keep for a lagging node, such as 2GiB; " +
			"a node that lags further gets a snapshot (default: 8GiB or a fifth of the disk, whichever is less)"},
		{
			"snapshot-rate", "", Numeric, &f.SnapshotRate,
			"`BYTES` per second at which snapshots are sent to other nodes (default: 100MiB)",
		},
		{"scrub-rate", "", Numeric, &f.ScrubRate, "minimum `BYTES` per second read to detect corruption; " +
			"raised if needed to finish within --scrub-every (default: 1MiB)"},
		{"log-segment", "", Hidden | Numeric, &f.LogSegment, "`BYTES` per log segment"},
		{"flush-log", "", Hidden | Numeric, &f.FlushLog, "`BYTES` of log after which the state is flushed"},
		{"memory", "", Numeric, &f.Memory, "memory limit, in `BYTES` or as a percentage of the machine's, " +
			"such as 4GiB or 25%; messages may use half of the smallest node's limit (default: 50%)"},
		{"max-message-size", "", Numeric, &f.MaxMessage, "`BYTES` that one message may have, from 8MiB to 64MiB; " +
			"with more than an eighth of --memory, the node can exceed its memory limit " +
			"(default: that eighth, or 64MiB with the default of --memory)"},
		{"max-connections", "", Numeric, &f.MaxConnections, "`NUMBER` of client connections that the node accepts, " +
			"up to half the open-file limit and one for each 100KiB of --memory (default: 10000)"},
		{"disk-reserve", "", Numeric, &f.DiskReserve, "`BYTES` of disk reserved so that consuming and purging " +
			"still work when the disk is full (default: 1/18 of the disk, from 27MiB to 256MiB)"},
	}
}

func (f *ServeFlags) operationSettings() []Setting {
	return []Setting{
		{
			"log-format", "auto", 0, &f.LogFormat,
			"log `FORMAT`: text, json, or auto (text on a terminal, otherwise json)",
		},
		{
			"log-level", "info", Reloads, &f.LogLevel,
			"minimum log `LEVEL`: debug, info, warn or error, optionally per component, such as warn,raft=info",
		},
		{
			"audit-log", "", Reloads | Path, &f.AuditLog,
			"`FILE` to append audit events to, as JSON lines; a reload reopens it (default: the node's log only)",
		},
		{
			"metrics-queues", "1000", Reloads | Numeric, &f.MetricsQueues,
			"`NUMBER` of queues, deepest first, that get their own series in /metrics",
		},
		{"stall-time", "", Reloads, &f.StallTime, "`TIME` for which a consumer may hold a message, or a backlog may " +
			"wait, before it needs attention, 1s or more (default: 5m)"},
		{"idle-timeout", "", 0, &f.IdleTimeout, "`TIME` after which a silent AMQP or Open MQ client, or any client " +
			"whose host does not answer, is disconnected, " +
			"1s to 24h; raise it for clients that block while they work (default: 40s)"},
		{"tx-idle-timeout", "", 0, &f.TxIdleTimeout, "`TIME` without an operation after which a transaction is rolled " +
			"back, 100ms or more; an empty transaction never times out (default: 60s; for our JMS factory and the clients of " +
			"ActiveMQ, Artemis, HornetQ, Open MQ and STOMP, 5m in XA and otherwise never)"},
		{
			"tx-timeout", "", 0, &f.TxTimeout,
			"`TIME` from its first operation after which a transaction is rolled back, 100ms or more (default: 15m)",
		},
		{"drain-time", "8s", 0, &f.DrainTime, "`TIME` for which a node that gets SIGTERM lets its clients finish the " +
			"messages that they hold, at most 1h; 0 does not wait"},
		{"prepared-timeout", "", Reloads, &f.PreparedTimeout, "`TIME` after which the leader rolls back a prepared " +
			"transaction, as a heuristic outcome, 1s or more; the current leader's value applies (default: never)"},
		{"members", "", 0, &f.Members, "the same comma-separated `LIST` on every node, from which a cluster forms " +
			"itself; an item is NAME=HOST:PORT, or a DNS name that begins with the node's name (port 5673), " +
			"followed by @SITE for a standby"},
		{
			"cluster-secret-file", "", Path, &f.ClusterSecretFile,
			"`FILE` with the secret that the members share, at least 32 characters; whoever has it can join",
		},
		{
			"admin-password-file", "", Path, &f.AdminPasswordFile,
			"`FILE` with the first password of the user admin; read only when --members or --bootstrap creates the cluster",
		},
		{"bootstrap", "", 0, &f.Bootstrap, "`NAME` of the node that bootstraps a new cluster if its directory is empty; " +
			"only for the first start of containers"},
		{
			"join-token-file", "", Path, &f.JoinTokenFile,
			"`FILE` with the join token for a node with an empty directory; the node waits until the file exists",
		},
	}
}

package node

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/oncemq/oncemq/internal/admin"
	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/admin/diagnose"
	"github.com/oncemq/oncemq/internal/admin/tasks"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/cluster/replica"
	"github.com/oncemq/oncemq/internal/console"
	"github.com/oncemq/oncemq/internal/input"
	"github.com/oncemq/oncemq/internal/security/auth"
	"github.com/oncemq/oncemq/internal/security/certs"
)

// stopFlag is set once the node has begun to shut down.
type stopFlag struct{ on atomic.Bool }

func (d *stopFlag) set() { d.on.Store(true) }

// errStopping is the reason that /readyz gives during a shutdown.
var errStopping = errors.New("oncemq: the node is stopping")

// errDrained is the reason that /readyz gives on a drained node.
var errDrained = errors.New(`oncemq: the node is drained; "oncemq cluster undrain" opens it to clients again`)

// adminNode adapts the replica to admin.Node.
type adminNode struct {
	*replica.Replica
	stop    *stopFlag
	service *service

	certificates func() []adminapi.Certificate
	// overreach is a stored policy that exceeds a user's grants, or nil. Node.watch keeps it current.
	overreach atomic.Pointer[state.Overreach]
	// security is nil until Node.watchSecurity has run.
	security atomic.Pointer[securityFindings]

	version string
	pid     int
}

// Status implements admin.Node.
func (a *adminNode) Status() adminapi.Status {
	st := a.Replica.Status()
	capacity := a.CapacityStatus()
	scrub := a.ScrubStatus()
	safety := "on"
	if st.SafetyOff {
		safety = "off"
	}
	all := append([]string{}, alarms(capacity, st.Lag, scrub)...)
	if report := a.Divergence(); report != "" {
		all = append(all, divergenceAlarm(report, a.service.node.opts.Config.Data))
	}
	for _, kept := range a.Contradicted() {
		all = append(all, contradictionAlarm(kept))
	}
	slow, slowPeers := slowAlarms(st)
	all = append(all, slow...)
	tight, tightPeers := historyAlarms(capacity, st.Node)
	all = append(all, tight...)
	all = append(all, a.service.node.memberAlarms()...)
	all = append(all, clockAlarms(st.Clock)...)
	if peers := a.service.node.peerTLS.peers; peers != nil && st.Leader == 0 {
		all = append(all, peerDateAlarms(peers.OutOfDate(), time.Now())...)
	}
	certificates := a.certificates()
	all = append(all, expiryAlarms(certificates, time.Now())...)
	all = append(all, a.service.node.users.logins.Alarms()...)
	all = append(all, a.service.node.server.Alarms()...)
	if o := a.overreach.Load(); o != nil {
		all = append(all, overreachAlarm(o))
	}
	security := cmp.Or(a.security.Load(), &securityFindings{})
	all = append(all, security.alarms...)
	names := adminapi.Names(st.Names)
	return adminapi.Status{
		Name:         cmp.Or(names[uint64(st.Node)], a.service.node.opts.Config.Name),
		MissingPeers: missingPeers(&st),
		Node:         uint64(st.Node), Leader: uint64(st.Leader), Role: st.Role, Term: st.Term, AppliedIndex: st.Applied,
		PID: a.pid, Version: a.version, Safety: safety, Recovering: st.Recovering, Certificates: certificates,
		LagMillis: st.Lag.Milliseconds(), Capacity: showCapacity(capacity), Warnings: security.warnings,
		Alarms:     explained(names, all),
		Scrub:      adminapi.Scrub{Passes: scrub.Passes, Bytes: scrub.Bytes, Corruption: scrub.Corruption},
		PeerAlarms: explained(names, append(slowPeers, tightPeers...)),
	}
}

// explained adds the names of nodes to the alarms, in place.
func explained(names adminapi.Names, alarms []string) []string {
	for i, alarm := range alarms {
		alarms[i] = names.Explain(alarm)
	}
	return alarms
}

func missingPeers(st *replica.Status) (missing []adminapi.MissingPeer) {
	for _, p := range st.Peers {
		if node := uint64(p.Node); !p.Reachable {
			missing = append(missing, adminapi.MissingPeer{Node: node, Name: st.Names[node], Since: p.MissingSince.UTC()})
		}
	}
	return missing
}

// connectedPeers returns the IDs of the peers that a node reaches. The result is never nil.
func connectedPeers(st replica.Status) []uint64 {
	nodes := []uint64{}
	for _, p := range st.Peers {
		if p.Reachable {
			nodes = append(nodes, uint64(p.Node))
		}
	}
	return nodes
}

// Ready implements admin.Node. Low disk space or memory does not make the node unready, because consumers must
// be able to connect and free some.
func (a *adminNode) Ready() map[string]error {
	checks := map[string]error{"replica": a.service.node.unready(), "service": nil, "disk": nil}
	if a.stop.on.Load() {
		checks["service"] = errStopping
	} else if a.Replica.Status().Standby {
		checks["service"] = admin.ErrStandby
	} else if a.service.drained() {
		checks["service"] = errDrained
	}
	if a.CapacityStatus().Waiting {
		checks["disk"] = errors.New("it is full, and nothing is written until space is freed")
	}
	return checks
}

// ownToken returns the node's own admin API token, and creates the token file if there is none. It returns ""
// with --dev, and also if the file cannot be written, because a full disk must not keep the node from starting.
func (n *Node) ownToken() auth.Password {
	if n.opts.Config.Dev {
		return ""
	}
	file, token := filepath.Join(n.opts.Config.Data, adminapi.TokenFile), admin.NewToken("")
	if text, _ := input.FromFile(context.Background(), file, input.Token); len(text) >= len(token) {
		return auth.Password(text)
	}
	if err := certs.WriteFile(file, []byte(token+"\n")); err != nil {
		n.opts.Logger.Error("cannot write the admin API token", "event", "config.no-token", "error", err)
		return ""
	}
	return auth.Password(token)
}

// resources implements admin.Config.Resources.
func (n *Node) resources() adminapi.Resources {
	capacity := showCapacity(n.replica.CapacityStatus())
	return adminapi.Resources{
		Node: uint64(n.replica.Status().Node), Version: n.opts.Version,
		MemoryUsed: residentMemory(), MemoryLimit: uint64(PlanMemory(n.opts.Config.Sizes).Total),
		Disk: capacity.Disk, DiskFree: capacity.DiskFree, DiskTotal: capacity.DiskTotal,
		Drained: n.service.drained(), Behind: n.replica.Ready() != nil || capacity.Waiting, Setup: n.setup(),
		Connected: connectedPeers(n.replica.Status()),
	}
}

// activity returns this node's part of a cluster-wide list, for the peer that assembles the list. It also obeys
// holdOffQuery and admin.UndrainQuery.
func (n *Node) activity(ctx context.Context, list string) ([]byte, error) {
	switch list {
	case holdOffQuery:
		n.server.RefuseFor(holdOffFor)
		return []byte("{}"), nil
	case admin.UndrainQuery:
		return json.Marshal(n.service.Undrain())
	case adminapi.ResourcesList:
		return admin.EncodeResources(n.resources()), nil
	case admin.InspectionList:
		return admin.EncodeResources(n.inspect(ctx)), nil
	case admin.RefusalsList:
		return admin.EncodeRefusals(n.server.Refusals(), n.server.Blocked()), nil
	case admin.EventsList:
		return admin.EncodeEvents(uint64(n.replica.Status().Node), n.opts.process.Events()), nil
	}
	all, err := n.server.Activity(ctx)
	return admin.EncodeActivity(uint64(n.replica.Status().Node), all, list), err
}

// DevRoutes returns further handlers for the admin API of a --dev node, by net/http pattern. newWriter returns a
// function that proposes one log record and waits until it is applied. jobs counts the unfinished background jobs, and
// report describes the state store.
type DevRoutes func(
	newWriter func() func(context.Context, []byte) error, jobs func(context.Context) (int, error), report func() string,
) map[string]http.Handler

func (n *Node) devRoutes() map[string]http.Handler {
	if n.opts.DevRoutes == nil {
		return nil
	}
	newWriter := func() func(context.Context, []byte) error { return n.replica.RawWriter().Write }
	return n.opts.DevRoutes(newWriter, n.jobs, n.replica.StateReport)
}

// listenAdmin binds the admin API.
func (n *Node) listenAdmin(connections int) (err error) {
	cfg := &n.opts.Config
	n.view = &adminNode{Replica: n.replica, stop: &n.stop, version: n.opts.Version, pid: os.Getpid(), service: n.service, certificates: n.certificates}
	n.admin, err = admin.Listen(admin.Config{
		Addr: cfg.Admin, AddrTLS: cfg.AdminTLS, TLS: n.opts.tlsConfig(certs.AdminPort),
		Token: n.ownToken(), MaxConnections: connections, IsProxy: n.opts.process.isProxy,
		Dev: cfg.Dev, InsecureDev: cfg.InsecureDev, Logger: n.opts.Logger, Forming: n.opts.formation.waiting,
		Node: n.view, Users: n.users, Members: &members{node: n}, Leadership: &leadership{node: n}, Service: n.service,
		Backups: backups{n.replica}, Process: n.opts.process, Metrics: n.scrape, Activity: n.server.Activity,
		PeerActivity: n.replica.AskActivity, Resources: n.resources, Inspect: n.inspect, Promoter: &members{node: n},
		Certificates: n.opts.process.tls, HasBridgeSecrets: func() bool { return n.opts.process.bridgeSecrets() != "" },
		Routes: n.devRoutes(), Budget: n.budget, Lockout: n.users.lockout, RequestTogether: n.replica.RequestTogether,
		Diagnoses: diagnose.Service{}, Codec: diagnose.Service{}, Tasks: tasks.Service{},
		Monitor: monitor{&n.opts.process.samples, n.replica, &n.opts.process.watch, n.server},
		Console: console.Handler(), Logins: n.users.logins, WrongPort: n.server.NoteWrongPort,
	})
	return err
}

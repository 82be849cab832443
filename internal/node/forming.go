package node

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/oncemq/oncemq/internal/admin"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/cluster/forming"
	"github.com/oncemq/oncemq/internal/cluster/peer"
	"github.com/oncemq/oncemq/internal/cluster/stored"
	"github.com/oncemq/oncemq/internal/config"
	"github.com/oncemq/oncemq/internal/input"
	"github.com/oncemq/oncemq/internal/security/certs"
)

const (
	// roundPause is the pause between two rounds of status requests.
	roundPause = 200 * time.Millisecond
	// joinLimit limits one attempt to join, and joinRetry is the pause after a failed one, which has used a token.
	joinLimit, joinRetry = 10 * time.Second, 5 * time.Second
	// remindEvery is how often a waiting node repeats its reason in the log.
	remindEvery = 30 * time.Second
)

// errDiscarded stops a node whose cluster has lost its creator before it opened.
var errDiscarded = errors.New("oncemq: the new cluster was given up")

// formation carries out the decisions of package forming. A node has one if it has the cluster secret.
type formation struct {
	cfg     config.Serve
	logger  *slog.Logger
	secret  *certs.Secret
	tls     *certs.Anonymous
	machine forming.Machine
	stop    context.CancelCauseFunc // stops the running node

	mu       sync.Mutex
	own      forming.Status // guarded by mu
	reason   string         // what the node waits for; guarded by mu
	loggedAt time.Time      // guarded by mu
}

// newFormation reads the cluster secret. It returns nil if the settings name none.
func newFormation(ctx context.Context, opts *Options) (*formation, error) {
	cfg := &opts.Config
	if cfg.ClusterSecretFile == "" {
		return nil, nil
	}
	f := &formation{cfg: *cfg, logger: opts.Logger, reason: "asking the other members"}
	text, err := input.FromFile(ctx, cfg.ClusterSecretFile, input.Token)
	if err == nil {
		f.secret, err = certs.NewSecret(text)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: --cluster-secret-file: %w", config.ErrUsage, err)
	}
	var items []string
	for _, m := range cfg.Members {
		item := strings.TrimSuffix(m.Name+"="+m.Peer+"@"+m.Site, "@")
		items, f.machine.Names = append(items, item), append(f.machine.Names, m.Name)
		f.machine.Remote = append(f.machine.Remote, m.Site != "")
	}
	f.machine.Self, f.own = cfg.Listed(), forming.Status{Name: cfg.Name, List: strings.Join(items, ",")}
	f.tls, err = certs.NewAnonymous()
	return f, err
}

func (f *formation) status() forming.Status {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.own
}

// become changes the state that the node reports.
func (f *formation) become(s forming.State) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.own.State, f.own.Instance = s, rand.Text()
}

// waiting returns the reason why the node cannot serve clients yet, or nil. f may be nil.
func (f *formation) waiting() error {
	if f == nil {
		return nil
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.own.State == forming.Member {
		return nil
	}
	return errors.New("waiting for the cluster: " + f.reason)
}

// wait records and logs the reason for waiting, and pauses.
func (f *formation) wait(ctx context.Context, reason string, pause time.Duration) {
	f.mu.Lock()
	since := time.Since(f.loggedAt)
	if ctx.Err() == nil && (reason != f.reason || since > remindEvery) {
		f.reason, f.loggedAt = reason, time.Now()
		f.logger.Info("waiting for the cluster", "event", "cluster.forming", "because", reason)
	}
	f.mu.Unlock()
	select {
	case <-time.After(pause):
	case <-ctx.Done():
	}
}

// prepare returns once the directory belongs to a cluster. An empty node creates one or joins one first.
func (f *formation) prepare(ctx context.Context, opts *Options) error {
	f.setCluster(stored.Owner{})
	s, err := loadFormingState(&f.cfg)
	switch {
	case err != nil:
	case s == forming.Busy:
		err = createCluster(ctx, opts)
	case s == forming.Empty && f.machine.Self < 0:
		err = config.Fault("name", f.cfg.Name, "this node is empty, and --members doesn't list it",
			strings.Join(f.machine.Names, ", "))
	case s == forming.Empty:
		err = f.whileEmpty(ctx, opts)
	}
	if err == nil {
		s, err = loadFormingState(&f.cfg)
	}
	if err != nil {
		return err
	}
	owner, err := stored.ReadOwnerForStart(f.cfg.Data)
	f.setCluster(owner)
	f.become(s)
	return err
}

// setCluster changes the cluster that the node reports. A promotion keeps the cluster's ID, so the timeline is part of
// it: an empty node must not join the site that was given up.
func (f *formation) setCluster(owner stored.Owner) {
	f.mu.Lock()
	defer f.mu.Unlock()
	switch {
	case owner == stored.Owner{}:
		f.own.Cluster = ""
	case owner.Timeline == 0:
		f.own.Cluster = hex.EncodeToString(owner.Cluster[:])
	default:
		f.own.Cluster = fmt.Sprintf("%x/%d", owner.Cluster, owner.Timeline)
	}
}

// site returns the site that this node asks to join. It is empty if the list names only one.
func (f *formation) site() string {
	if f.machine.Self < 0 || !slices.Contains(f.machine.Remote, true) {
		return ""
	}
	return cmp.Or(f.cfg.Members[f.machine.Self].Site, command.MainSite)
}

// whileEmpty answers status requests and probes until the node has created a cluster or joined one.
func (f *formation) whileEmpty(ctx context.Context, opts *Options) error {
	f.become(forming.Empty)
	stop, err := f.listen(ctx, opts)
	if err != nil {
		return err
	}
	defer stop()
	for ctx.Err() == nil {
		opts.notify("READY=1\nWATCHDOG=1") // systemd must not give up on the first node to start
		switch d := f.machine.Step(f.status(), false, f.askAll(ctx)); d.Action {
		case forming.Create:
			f.become(forming.Busy)
			f.logger.Info("all members are empty, so this node creates the cluster", "event", "cluster.forming")
			if err := saveFormingState(f.cfg.Data, forming.Voter); err != nil {
				return err
			}
			return createCluster(ctx, opts)
		case forming.Join:
			if done, err := f.join(ctx, d.Via); done || err != nil {
				return err
			}
		default:
			f.wait(ctx, d.Reason, roundPause)
		}
	}
	return ctx.Err()
}

// listen runs the peer and admin listeners of an empty node until stop is called.
func (f *formation) listen(ctx context.Context, opts *Options) (stop func(), err error) {
	listener, err := net.Listen("tcp", f.cfg.PeerListen)
	if err != nil {
		return nil, fmt.Errorf("listening for other nodes: %w", err)
	}
	probes, err := admin.Listen(admin.Config{
		Addr: f.cfg.Admin, AddrTLS: f.cfg.AdminTLS, TLS: opts.tlsConfig(), Logger: f.logger, Forming: f.waiting,
	})
	if err != nil {
		return nil, errors.Join(err, listener.Close())
	}
	// The members keep dialling the node that had this address before, which is not worth a warning.
	peers := peer.New(peer.Config{
		Listener: listener, Security: f.tls, Joiner: &joinHandler{formation: f, logger: f.logger}, FetchOnly: true,
		Logger: slog.New(slog.DiscardHandler),
	})
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() { peers.Run(ctx) })
	running.Go(func() { _ = probes.Run(ctx) }) // if the listener fails, so do the probes
	return func() { cancel(); running.Wait() }, nil
}

// join asks the given members for a join token, and joins with the first that it gets.
func (f *formation) join(ctx context.Context, via []int) (done bool, err error) {
	var refusals []string
	for _, i := range via {
		reply, problem := f.ask(ctx, f.cfg.Members[i].Peer, true)
		token, err := certs.ParseToken(reply.Token)
		if err != nil {
			refusals = append(refusals, f.cfg.Members[i].Name+" "+problem)
			continue
		}
		f.become(forming.Busy)
		if err := saveFormingState(f.cfg.Data, forming.AfterJoin(reply.State)); err != nil {
			return false, err
		}
		// The member's own idea of its address may be a name that this node cannot resolve yet.
		token.Addresses = append([]string{f.cfg.Members[i].Peer}, token.Addresses...)
		attempt, cancel := context.WithTimeout(ctx, joinLimit)
		joined, failure := Join(attempt, JoinOptions{
			Token: token, Data: f.cfg.Data, Name: f.cfg.Name, Peer: f.cfg.Peer, Logger: f.logger,
		})
		cancel()
		if s, err := loadFormingState(&f.cfg); err != nil || s != forming.Empty {
			f.logger.Info("this node has joined the cluster", "event", "cluster.forming", "node", joined.Node)
			return true, err
		}
		f.become(forming.Empty)
		f.wait(ctx, fmt.Sprint("joining has failed: ", failure), joinRetry)
		return false, nil
	}
	f.wait(ctx, "the cluster exists, but cannot admit this node yet: "+strings.Join(refusals, "; "), roundPause)
	return false, nil
}

// finishForming opens a running node to clients once all members of its new cluster vote.
func (n *Node) finishForming(ctx context.Context) {
	f := n.opts.formation
	for f.waiting() != nil && ctx.Err() == nil {
		var err error
		switch d := f.machine.Step(f.status(), n.votes(ctx), f.askAll(ctx)); d.Action {
		case forming.Promote:
			if err = saveFormingState(f.cfg.Data, forming.Voter); err == nil {
				f.become(forming.Voter)
			}
		case forming.Open:
			if err = saveFormingState(f.cfg.Data, forming.Member); err == nil {
				n.server.Undrain()
				f.become(forming.Member)
				f.logger.Info("the cluster has formed", "event", "cluster.forming")
			}
		case forming.Discard:
			f.logger.Warn("the node that created the cluster has lost its data before any client was served; "+
				"starting again with an empty directory", "event", "cluster.forming")
			if err = saveFormingState(f.cfg.Data, forming.Empty); err == nil {
				f.stop(errDiscarded)
				return
			}
		default:
			f.wait(ctx, d.Reason, roundPause)
		}
		if err != nil {
			f.wait(ctx, err.Error(), joinRetry)
		}
	}
}

// votes reports whether this node is a voter, and the change that made it one is complete.
func (n *Node) votes(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	votes, _ := admin.Ask(ctx, n.replica.ReadStale, func(m *state.Machine) bool {
		c, _ := m.Configuration()
		return !c.Joint() && c.Role(command.NodeID(n.opts.Config.Node)) == state.RoleVoter
	})
	return votes
}

// saveFormingState durably records the state that the node has, or will have once its directory is complete. Empty
// orders the deletion of the data.
func saveFormingState(data string, s forming.State) error {
	if err := os.MkdirAll(data, 0o700); err != nil {
		return err
	}
	marker := filepath.Join(data, formingMarker)
	if s != forming.Member {
		return certs.WriteFile(marker, []byte(s+"\n"))
	}
	if err := os.RemoveAll(marker); err != nil {
		return err
	}
	return certs.SyncDir(data)
}

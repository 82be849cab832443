package node

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oncemq/oncemq/internal/admin"
	"github.com/oncemq/oncemq/internal/cluster/forming"
	"github.com/oncemq/oncemq/internal/cluster/peer"
	"github.com/oncemq/oncemq/internal/config"
	"github.com/oncemq/oncemq/internal/security/certs"
)

const (
	// roundPause is the pause between two rounds of status requests, and settledPause that on a settled node.
	roundPause, settledPause = 200 * time.Millisecond, time.Second
	// joinLimit limits one attempt to join, and joinRetry is the pause after a failed one, which has used a token.
	joinLimit, joinRetry = 10 * time.Second, 5 * time.Second
	// remindEvery is how often a waiting node repeats its reason in the log.
	remindEvery = 30 * time.Second
)

// errDiscarded stops a node whose cluster has lost its creator before it opened.
var errDiscarded = errors.New("oncemq: the new cluster was given up")

// formation carries out the decisions of package forming. A node has one if it has the cluster secret.
type formation struct {
	cfg    config.Serve // Members changes between rounds, under mu
	logger *slog.Logger
	secret atomic.Pointer[certs.Secret]
	tls    *certs.Anonymous
	stop   context.CancelCauseFunc // stops the running node

	secretFailed bool         // the secret's file was unusable in the last round
	halt         forming.Halt // what the data directory has
	ancestry     ancestry     // likewise

	mu       sync.Mutex
	machine  *forming.Machine // guarded by mu
	admits   bool             // the node lets clients in; guarded by mu
	reason   string           // what the node waits for, or which members do not fit; guarded by mu
	logged   string           // the reason that was logged last; guarded by mu
	loggedAt time.Time        // guarded by mu
}

// newFormation reads the cluster secret. It returns nil if the settings name none.
func newFormation(ctx context.Context, opts *Options) (*formation, error) {
	cfg := &opts.Config
	if cfg.ClusterSecretFile == "" {
		return nil, nil
	}
	secret, err := readSecret(ctx, cfg)
	if err != nil {
		return nil, err
	}
	f := &formation{cfg: *cfg, logger: opts.Logger, machine: forming.New(cfg.Name, listOf(cfg.Members))}
	f.secret.Store(secret)
	f.tls, err = certs.NewAnonymous()
	return f, err
}

func (f *formation) status(v forming.View) forming.Status {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.machine.Status(v)
}

// become changes the state that the node reports.
func (f *formation) become(s forming.State) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.machine.Become(s, rand.Text())
}

// waiting returns an error while the node has no open cluster, or has given way to another one. f may be nil.
func (f *formation) waiting() error {
	if f == nil {
		return nil
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	switch {
	case f.machine.State() != forming.Member:
		return errors.New("waiting for the cluster: " + cmp.Or(f.reason, "asking the other members"))
	case f.machine.Halted():
		return errors.New(f.machine.HaltReason())
	}
	return nil
}

// serves reports whether the comparison with the other members lets the node serve clients. f may be nil.
func (f *formation) serves() bool {
	if f == nil {
		return true
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.admits
}

// fault returns what the last round has found wrong with this node or another, or "". f may be nil.
func (f *formation) fault() string {
	if f == nil {
		return ""
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.reason
}

// round asks all members and decides. It observes the node again afterwards, because the answers can take seconds.
func (f *formation) round(ctx context.Context, observe func() forming.View) forming.Decision {
	f.reloadSecret(ctx)
	own := f.status(observe())
	answers := f.askAll(ctx, own)
	if ctx.Err() != nil {
		return forming.Decision{} // the others only seem silent
	}
	v := observe()
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.tls.TakeDialled() {
		f.machine.Dialled()
	}
	d := f.machine.Step(own, v, answers)
	if d.Action != forming.Join {
		f.reason = d.Reason
	}
	return d
}

// wait records and logs the reason for waiting, if there is one, and pauses.
func (f *formation) wait(ctx context.Context, reason string, pause time.Duration) {
	if ctx.Err() != nil {
		return
	}
	f.mu.Lock()
	if reason != "" && (reason != f.logged || time.Since(f.loggedAt) > remindEvery) {
		f.loggedAt = time.Now()
		if f.machine.State() == forming.Member {
			f.logger.Warn("the listed members do not fit together", "event", "cluster.forming", "because", reason)
		} else {
			f.logger.Info("waiting for the cluster", "event", "cluster.forming", "because", reason)
		}
	}
	f.reason = reason
	f.logged = reason
	f.mu.Unlock()
	select {
	case <-time.After(pause):
	case <-ctx.Done():
	}
}

// prepare returns once the directory belongs to a cluster. An empty node creates one or joins one first.
func (f *formation) prepare(ctx context.Context, opts *Options) error {
	s, err := loadFormingState(&f.cfg)
	switch {
	case err != nil:
	case s == forming.Busy:
		err = createCluster(ctx, opts)
	case s == forming.Empty && f.cfg.Listed() < 0:
		err = errUnlisted(&f.cfg)
	case s == forming.Empty:
		err = f.whileEmpty(ctx, opts)
	}
	if err == nil {
		s, err = loadFormingState(&f.cfg)
	}
	if err == nil {
		f.halt, err = loadHalt(f.cfg.Data)
	}
	if err == nil {
		f.ancestry, err = loadAncestry(f.cfg.Data)
	}
	if err != nil {
		return err
	}
	f.become(s)
	return checkCertified(&f.cfg)
}

// setCluster changes the cluster that the node reports.
func (f *formation) setCluster(id peer.Identity) {
	t := readTraces(f.cfg.Data)
	f.mu.Lock()
	defer f.mu.Unlock()
	f.machine.SetCluster(id.Cluster, id.Timeline, id.Voters, f.ancestry.replaces(id, t))
	f.machine.SetRestored(startedTimeline(id) && !t.rebuilt)
	f.machine.Recall(f.halt)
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
		switch d := f.round(ctx, f.observeEmpty); d.Action {
		case forming.Exit:
			return fmt.Errorf("%w: %s", errSwapped, f.cfg.Data)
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
		Addr: f.cfg.Admin, AddrTLS: f.cfg.AdminTLS, TLS: opts.tlsConfig(certs.AdminPort),
		Logger: f.logger, Forming: f.waiting, IsProxy: opts.process.isProxy,
	})
	if err != nil {
		return nil, errors.Join(err, listener.Close())
	}
	// The members keep dialling the node that had this address before, which is not worth a warning.
	peers := peer.New(peer.Config{
		Listener: listener, Security: f.tls, FetchOnly: true, Logger: slog.New(slog.DiscardHandler),
		Joiner: &joinHandler{formation: f, observe: f.observeEmpty, logger: f.logger},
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
		answer, granted := f.ask(ctx, f.cfg.Members[i].Peer, f.status(forming.View{}), true)
		token, err := certs.ParseToken(granted)
		if err != nil {
			refusals = append(refusals, f.cfg.Members[i].Name+" "+answer.Problem)
			continue
		}
		if f.observeEmpty().Swapped {
			return false, nil // the next round exits
		}
		f.become(forming.Busy)
		if err := saveFormingState(f.cfg.Data, forming.AfterJoin(answer.State)); err != nil {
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
	reason := "the cluster exists, but cannot admit this node yet: " + strings.Join(refusals, "; ")
	f.wait(ctx, reason, roundPause)
	return false, nil
}

// saveFormingState durably records the state that the node has, or will have once its directory is complete. Empty
// orders that the data be moved aside.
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

package node

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/base32"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/oncemq/oncemq/internal/admin"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/cluster/replica"
	"github.com/oncemq/oncemq/internal/cluster/stored"
	"github.com/oncemq/oncemq/internal/config"
	"github.com/oncemq/oncemq/internal/security/auth"
	"github.com/oncemq/oncemq/internal/security/certs"
)

// InitOptions are the arguments of Init.
type InitOptions struct {
	// Data is the first node's directory. It is empty, or belongs to a single node, which keeps its data.
	Data string
	// User is the name of the first user, who gets a generated password. It is ignored if the directory already
	// has users.
	User string
	// Password replaces the generated password, unless it is empty.
	Password auth.Password
	// OwnCA is a PEM file with the external CAs that sign peer certificates. If it is empty, Init creates a CA.
	OwnCA string
	// Limit is how long Init tries to create the first user. If it is 0, Init tries until its context ends.
	Limit time.Duration
	// Show reports the result to the operator. Init counts as finished only after Show has returned nil.
	Show   func(Bootstrapped) error
	Logger *slog.Logger
}

// Bootstrapped describes the cluster that Init created.
type Bootstrapped struct {
	Node    uint64
	Cluster [16]byte
	// User is the first user, and Password its generated password, which is not stored anywhere. Both are empty
	// if the directory already had users.
	User     string
	Password auth.Password
	// Authority is the fingerprint of the cluster's own CA, or of the first CA in InitOptions.OwnCA.
	Authority [32]byte
	// Uncertified is set if an external CA signs the peer certificates. It is the identity for which the node
	// needs a certificate before it can start.
	Uncertified string
}

// Init creates a cluster of one node, with a cluster ID, a CA, a peer certificate and a first user.
//
// After a crash at any point, a second call resumes the work. It generates a new password, because the operator
// may not have seen the first. The error wraps config.ErrUsage if the directory already has peer certificates,
// or is joining another cluster.
func Init(ctx context.Context, opts InitOptions) error {
	name, err := auth.Name(opts.User)
	if err != nil {
		return fmt.Errorf("%w: --user: %w", config.ErrUsage, err)
	}
	opts.User = name
	var own *certs.ExternalCAs
	if opts.OwnCA != "" {
		if own, err = certs.ReadExternalCAs(opts.OwnCA, time.Now()); err != nil {
			return fmt.Errorf("%w: --own-ca: %w", config.ErrUsage, err)
		}
	}
	owner, err := stored.ReadOwner(opts.Data)
	if err != nil {
		return err
	}
	pki := certs.Directory(filepath.Join(opts.Data, pkiName))
	marker, err := beginInit(opts.Data, pki, owner)
	if err != nil {
		return err
	}
	f := Bootstrapped{Node: max(uint64(owner.Node), 1), User: opts.User, Password: opts.Password}
	if err := f.bootstrap(ctx, &opts, marker); err != nil {
		return err
	}
	if owner, err = stored.ReadOwner(opts.Data); err != nil {
		return err
	}
	f.Cluster = owner.Cluster
	if owner.Timeline > 0 { // a restored backup
		if err := (ancestry{hex.EncodeToString(f.Cluster[:])}).save(opts.Data); err != nil {
			return err
		}
	}
	if err := f.certify(pki, own); err != nil {
		return err
	}
	if err := opts.Show(f); err != nil {
		return err
	}
	if err := os.Remove(marker); err != nil {
		return err
	}
	return certs.SyncDir(opts.Data)
}

// certify creates the cluster's CA and the first node's certificate. With an external CA, it writes a signing
// request instead.
func (f *Bootstrapped) certify(pki certs.Directory, own *certs.ExternalCAs) error {
	id := certs.Identity{Cluster: f.Cluster, Node: f.Node}
	if own != nil {
		f.Authority, f.Uncertified = own.Fingerprint(), id.String()
		return pki.BootstrapExternal(own, id)
	}
	if err := pki.Bootstrap(id, time.Now()); err != nil {
		return err
	}
	a, err := pki.CA()
	if err == nil {
		f.Authority = certs.Fingerprint(a.Certificate())
	}
	return err
}

// beginInit writes the marker of an unfinished Init, unless an earlier call has done so. It refuses a directory
// that belongs to a cluster or is joining one.
func beginInit(data string, pki certs.Directory, owner stored.Owner) (marker string, err error) {
	marker = filepath.Join(data, initMarker)
	resumed, err := exists(marker)
	if err != nil || resumed {
		return marker, err
	}
	joins, err := exists(filepath.Join(data, joinMarker))
	switch {
	case err != nil:
		return "", err
	case joins:
		return "", fmt.Errorf("%w: %s belongs to a node that is joining another cluster", config.ErrUsage, data)
	case pki.Exists():
		return "", fmt.Errorf(
			`%w: %s already belongs to a cluster; to add nodes, run "oncemq cluster token" on a running node`,
			config.ErrUsage, data)
	}
	if err := os.MkdirAll(data, 0o700); err != nil {
		return "", err
	}
	kind := "new\n"
	if owner.Cluster != [16]byte{} || owner.Timeline > 0 {
		kind = "grown\n" // an existing single node or a restored backup, which may have users
	}
	return marker, certs.WriteFile(marker, []byte(kind))
}

// bootstrap runs the first node without listeners for just long enough to start the cluster's log and create
// the first user.
func (f *Bootstrapped) bootstrap(ctx context.Context, opts *InitOptions, marker string) error {
	kind, err := os.ReadFile(marker)
	if err != nil {
		return err
	}
	r, err := replica.Open(replica.Options{
		Node: command.NodeID(f.Node), Peers: map[command.NodeID]string{command.NodeID(f.Node): config.DefaultPeerListen},
		Dir: opts.Data, Mailbox: noClients{}, Logger: opts.Logger,
	})
	if err != nil {
		return err
	}
	ended := make(chan error, 1)
	running := context.WithoutCancel(ctx)
	go func() { ended <- r.Run(running) }()
	u := &users{replica: r, logger: opts.Logger, deriving: make(chan struct{}, 1)}
	if opts.Limit > 0 {
		late := fmt.Errorf("the first user is not created within %s, so run the command again", opts.Limit)
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, opts.Limit, late)
		defer cancel()
	}
	err = f.putUser(ctx, u, strings.HasPrefix(string(kind), "grown"))
	stopping, cancel := context.WithTimeout(running, stopTimeout)
	defer cancel()
	err = errors.Join(err, r.Stop(stopping))
	return errors.Join(err, <-ended)
}

// persist calls step once the replica is ready, and again after each passing failure. A slow machine causes those
// even on a single node. step must be safe to repeat. When ctx ends, the error has its cause and the last failure.
func persist(ctx context.Context, u *users, step func() error) error {
	tick, remind := time.Tick(5*time.Millisecond), time.Tick(remindEvery)
	for {
		err := u.replica.Ready()
		if err == nil {
			if err = step(); err == nil || (!passing(err) && ctx.Err() == nil) {
				return err
			}
		} else if u.replica.Live() != nil || u.replica.Status().Recovering != "" {
			return err
		}
		select {
		case <-tick:
		case <-remind:
			u.logger.Warn("the first user is not created yet", "event", "cluster.forming", "because", err)
		case <-ctx.Done():
			return fmt.Errorf("%w; the last attempt: %w", context.Cause(ctx), err)
		}
	}
}

// passing reports whether a request has failed only for lack of a leader or an epoch.
func passing(err error) bool {
	return errors.Is(err, replica.ErrNoQuorum) || errors.Is(err, replica.ErrNoEpoch) ||
		errors.Is(err, replica.ErrEpochEnded)
}

// putUser creates the first user, or gives it a new password if an interrupted Init created it. If the
// directory had data before (grown) and has users, putUser leaves them alone.
func (f *Bootstrapped) putUser(ctx context.Context, u *users, grown bool) error {
	var all []state.UserInfo
	err := persist(ctx, u, func() (err error) {
		all, err = u.all(ctx)
		return err
	})
	if err != nil {
		return err
	}
	if grown && len(all) > 0 {
		f.User, f.Password = "", ""
		return nil
	}
	f.Password = cmp.Or(f.Password, auth.Password(generatePassword()))
	return persist(ctx, u, func() error { return f.putAdmin(ctx, u) })
}

// putAdmin gives the first user its password and its role, and creates it if necessary.
func (f *Bootstrapped) putAdmin(ctx context.Context, u *users) error {
	all, err := u.all(ctx)
	if err != nil {
		return err
	}
	rule := command.UserNew
	if slices.ContainsFunc(all, func(x state.UserInfo) bool { return x.Name == f.User }) {
		rule = command.UserChange
	}
	eff, err := u.PutUser(ctx, rule, f.User, admin.Secret{Password: &f.Password})
	if err != nil {
		return err
	}
	if eff.Refusal != nil {
		return fmt.Errorf("user %s: %s", f.User, eff.Refusal.Description)
	}
	// The only refusal is that of feature level 1, at which users need no grants.
	_, err = u.replica.Request(ctx, &command.AccessPut{
		Subject: command.Subject{Name: f.User}, Revision: command.AnyRevision,
		Access: command.Access{Roles: []string{command.RoleAdmin}},
	})
	return err
}

// generatePassword returns 120 random bits in base32, whose alphabet avoids characters that look alike.
func generatePassword() string {
	var b [15]byte
	_, _ = rand.Read(b[:]) // never fails
	return strings.ToLower(base32.StdEncoding.EncodeToString(b[:]))
}

// noClients is the mailbox of a node without clients.
type noClients struct{}

// Deliver implements replica.Mailbox.
func (noClients) Deliver(uint64, []command.Effect) {}

// EpochBegun implements replica.Mailbox.
func (noClients) EpochBegun(command.Epoch) {}

// EpochEnded implements replica.Mailbox.
func (noClients) EpochEnded(string) {}

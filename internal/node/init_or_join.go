package node

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/oncemq/oncemq/internal/cluster/peer"
	"github.com/oncemq/oncemq/internal/cluster/stored"
	"github.com/oncemq/oncemq/internal/config"
	"github.com/oncemq/oncemq/internal/input"
	"github.com/oncemq/oncemq/internal/security/auth"
	"github.com/oncemq/oncemq/internal/security/certs"
)

// FirstUser is the default name of a new cluster's first user.
const FirstUser = "admin"

// initOrJoin does the work of "cluster init" or "cluster join" if the settings ask for it and the directory
// does not belong to a member yet. Containers need this, because they have no shell in which to run those
// commands first.
func initOrJoin(ctx context.Context, opts *Options) error {
	cfg := &opts.Config
	if cfg.Members != nil {
		return opts.formation.prepare(ctx, opts)
	}
	err := forgetForming(cfg.Data)
	if err == nil && cfg.JoinTokenFile != "" {
		err = bootstrapOrJoin(ctx, opts)
	}
	if err == nil && opts.formation != nil {
		err = opts.formation.prepare(ctx, opts)
	}
	return err
}

// bootstrapOrJoin acts on the settings bootstrap and join-token-file.
func bootstrapOrJoin(ctx context.Context, opts *Options) error {
	cfg := &opts.Config
	owner, err := stored.ReadOwnerForStart(cfg.Data)
	begun, err2 := exists(filepath.Join(cfg.Data, initMarker))
	if err = errors.Join(err, err2); err != nil || (owner.Node != 0 && !begun) {
		return err
	}
	if cfg.Bootstrap != "" && cfg.Bootstrap == cfg.Name {
		member := ""
		if !begun {
			member = findMember(ctx, neighbours(ctx, cfg, net.DefaultResolver.LookupHost))
		}
		if member == "" {
			return createCluster(ctx, opts)
		}
		opts.Logger.Warn("a cluster exists already, so this node ignores the setting bootstrap and needs a join token",
			"event", "cluster.joining", "member", member)
	}
	address, err := peerAddress(cfg)
	if err != nil {
		return err
	}
	opts.Logger.Info(`waiting for the file to contain a join token from "oncemq cluster token"`, "event",
		"cluster.joining", "file", cfg.JoinTokenFile)
	token, err := awaitToken(ctx, cfg.JoinTokenFile)
	if err == nil {
		_, err = Join(ctx, JoinOptions{Token: token, Data: cfg.Data, Name: cfg.Name, Peer: address, Logger: opts.Logger})
	}
	return err
}

// createCluster runs Init. Without a password file, the generated password is discarded, because it would end up in
// the container's log. The operator then sets one with "oncemq user passwd".
func createCluster(ctx context.Context, opts *Options) error {
	password, err := readAdminPassword(ctx, &opts.Config)
	if err != nil {
		return err
	}
	return Init(ctx, InitOptions{
		Data: opts.Config.Data, User: FirstUser, Password: password, Logger: opts.Logger,
		Show: func(Bootstrapped) error { return nil },
	})
}

// readAdminPassword returns the first user's password, or "" if the settings name none.
func readAdminPassword(ctx context.Context, cfg *config.Serve) (auth.Password, error) {
	if cfg.AdminPasswordFile == "" {
		return "", nil
	}
	text, err := input.FromFile(ctx, cfg.AdminPasswordFile, input.Password)
	if err != nil {
		return "", fmt.Errorf("%w: --admin-password-file: %w", config.ErrUsage, err)
	}
	return auth.Password(input.Trim(text)), nil
}

// errUnlisted refuses an empty node that the setting members does not name.
func errUnlisted(cfg *config.Serve) error {
	return config.Fault("name", cfg.Name, "this node is empty, and --members doesn't list it",
		"a name from "+listOf(cfg.Members).String())
}

// neighbours returns the peer addresses at which a bootstrap node may find its former cluster. They are its peer
// hints and, if it advertises POD.SERVICE.NAMESPACE.svc, the pods of that Kubernetes service.
func neighbours(ctx context.Context, cfg *config.Serve,
	lookup func(context.Context, string) ([]string, error),
) []string {
	all := slices.Collect(maps.Values(cfg.PeerHints))
	host, port, _ := net.SplitHostPort(cfg.Peer)
	if labels := strings.Split(host, "."); len(labels) >= 4 && labels[3] == "svc" {
		pods, _ := lookup(ctx, strings.Join(labels[1:], ".")) // a new service has no addresses yet
		for _, ip := range pods {
			all = append(all, net.JoinHostPort(ip, port))
		}
	}
	return all
}

// findMember returns one of the addresses at which a member of some cluster listens, or "". It needs no secret, and
// recognizes every release, because a member presents its certificate to anyone who wants to join.
func findMember(ctx context.Context, addresses []string) string {
	anonymous, err := certs.NewAnonymous()
	for i := 0; err == nil && i < len(addresses); i++ {
		ctx, cancel := context.WithTimeout(ctx, statusTimeout)
		_, st, _ := peer.AskStatus(ctx, addresses[i], anonymous.Client(0), func(tls.ConnectionState) []byte { return nil })
		cancel()
		if certs.ClaimedCluster(st) != "" {
			return addresses[i]
		}
	}
	return ""
}

func awaitToken(ctx context.Context, file string) (token certs.Token, err error) {
	for tick := time.Tick(200 * time.Millisecond); ; {
		if token, found, err := readToken(ctx, file); found || err != nil {
			return token, err
		}
		select {
		case <-tick:
		case <-ctx.Done():
			return token, ctx.Err()
		}
	}
}

// readToken reads a join token. A missing or empty file is no error, because the token may come later.
func readToken(ctx context.Context, file string) (token certs.Token, found bool, err error) {
	text, err := input.FromFile(ctx, file, input.Token)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, input.ErrNoSecret) {
		return token, false, nil
	}
	if err == nil {
		token, err = certs.ParseToken(text)
	}
	return token, err == nil, err
}

package node

import (
	"context"
	"errors"
	"io/fs"
	"path/filepath"
	"time"

	"github.com/oncemq/oncemq/internal/cluster/stored"
	"github.com/oncemq/oncemq/internal/config"
	"github.com/oncemq/oncemq/internal/input"
	"github.com/oncemq/oncemq/internal/security/certs"
)

// FirstUser is the default name of a new cluster's first user.
const FirstUser = "admin"

// initOrJoin does the work of "cluster init" or "cluster join" if the settings ask for it and the directory
// does not belong to a member yet. Containers need this, because they have no shell in which to run those
// commands first.
func initOrJoin(ctx context.Context, opts *Options) error {
	cfg := &opts.Config
	if cfg.JoinTokenFile == "" {
		return nil
	}
	owner, err := stored.ReadOwnerForStart(cfg.Data)
	begun, err2 := exists(filepath.Join(cfg.Data, initMarker))
	if err = errors.Join(err, err2); err != nil || owner.Node != 0 && !begun {
		return err
	}
	if cfg.Bootstrap != "" && cfg.Bootstrap == cfg.Name {
		// The password is discarded, because it would end up in the container's log. The operator sets one with
		// "oncemq user passwd".
		return Init(ctx, InitOptions{
			Data: cfg.Data, User: FirstUser, Logger: opts.Logger,
			Show: func(Bootstrapped) error { return nil },
		})
	}
	peer, err := config.ReachableAt("peer-listen", cfg.PeerListen, "advertise-peer", cfg.Peer)
	if err != nil {
		return err
	}
	opts.Logger.Info(`waiting for the file to contain a join token from "oncemq cluster token"`, "event",
		"cluster.joining", "file", cfg.JoinTokenFile)
	token, err := awaitToken(ctx, cfg.JoinTokenFile)
	if err == nil {
		_, err = Join(ctx, JoinOptions{Token: token, Data: cfg.Data, Name: cfg.Name, Peer: peer, Logger: opts.Logger})
	}
	return err
}

func awaitToken(ctx context.Context, file string) (token certs.Token, err error) {
	for tick := time.Tick(200 * time.Millisecond); ; {
		text, err := input.FromFile(ctx, file, input.Token)
		if err == nil {
			return certs.ParseToken(text)
		}
		if !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, input.ErrNoSecret) {
			return token, err
		}
		select {
		case <-tick:
		case <-ctx.Done():
			return token, ctx.Err()
		}
	}
}

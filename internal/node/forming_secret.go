package node

import (
	"context"
	"fmt"
	"os"

	"github.com/oncemq/oncemq/internal/config"
	"github.com/oncemq/oncemq/internal/input"
	"github.com/oncemq/oncemq/internal/security/certs"
)

// readSecret reads the cluster secret. Errors wrap config.ErrUsage.
func readSecret(ctx context.Context, cfg *config.Serve) (secret *certs.Secret, err error) {
	text, err := input.FromFile(ctx, cfg.ClusterSecretFile, input.Token)
	if err == nil {
		secret, err = certs.NewSecret(text)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: --cluster-secret-file: %w", config.ErrUsage, err)
	}
	return secret, nil
}

// reloadSecret adopts the current contents of the secret's file. If they are unusable, it keeps the old secret and
// logs that once.
func (f *formation) reloadSecret(ctx context.Context) {
	if info, err := os.Stat(f.cfg.ClusterSecretFile); f.cfg.ClusterSecretFile == "-" ||
		(err == nil && !info.Mode().IsRegular()) {
		return // a pipe can be read only once
	}
	secret, err := readSecret(ctx, &f.cfg)
	if err == nil {
		f.secret.Store(secret)
	} else if !f.secretFailed && ctx.Err() == nil {
		f.logger.Error("the previous cluster secret stays in use", "event", "config.refused", "error", err)
	}
	f.secretFailed = err != nil
}

package node

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/admin/definitions"
	"github.com/oncemq/oncemq/internal/admin/tasks"
	"github.com/oncemq/oncemq/internal/config"
	"github.com/oncemq/oncemq/internal/input"
)

// errDefining is why a node that could serve is not ready yet.
var errDefining = errors.New("this node is applying its definitions file")

// readDefinitions returns the checked text of the setting's file, or "" if it names none. Errors wrap config.ErrUsage.
func readDefinitions(ctx context.Context, cfg *config.Serve) (string, error) {
	if cfg.Definitions == "" {
		return "", nil
	}
	text, err := input.ReadFile(ctx, cfg.Definitions, input.MaxDefinitions)
	if err != nil {
		return "", fmt.Errorf("%w: --definitions: %w", config.ErrUsage, err)
	}
	if _, err := definitions.Parse(text); err != nil {
		return "", definitionsFault(cfg, err)
	}
	return string(text), nil
}

func definitionsFault(cfg *config.Serve, err error) error {
	return fmt.Errorf("%w: --definitions: %s: %w", config.ErrUsage, cfg.Definitions, err)
}

// applyDefinitions applies the file of the setting definitions, and admits clients once that is complete. It returns
// nil also if it must be called again: the file has many changes, or the cluster is unavailable.
func (n *Node) applyDefinitions(ctx context.Context) error {
	want := adminapi.Definitions{Text: n.opts.definitions, ForDevelopment: true}
	plan, err := tasks.Service{}.Apply(ctx, n.admin.Client(), want, time.Now().Add(time.Minute))
	switch {
	case ctx.Err() != nil || adminapi.StatusOf(err) == http.StatusServiceUnavailable:
	case err != nil:
		return definitionsFault(&n.opts.Config, err)
	case len(plan.Changes) == 0:
		n.opts.Logger.Info("the definitions are applied; users, roles, bridges and all owners are skipped",
			"event", "config.definitions", "file", n.opts.Config.Definitions, "warnings", plan.Warnings)
		n.admit()
		n.defining.Store(false)
	}
	return nil
}

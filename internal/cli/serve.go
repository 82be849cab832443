package cli

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"runtime/debug"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/oncemq/oncemq/internal/admin/events"
	"github.com/oncemq/oncemq/internal/bench"
	"github.com/oncemq/oncemq/internal/cluster/replica"
	"github.com/oncemq/oncemq/internal/node"
)

func serveCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "serve",
		Short: "Run a node",
		Long: `Run a node until SIGTERM or SIGINT. SIGHUP reloads its settings. Each flag is also a key in the
YAML file given with -c, and an environment variable such as ONCEMQ_LOG_LEVEL. Relative paths in
the file are relative to its directory.

Before it stops, a node lets running handlers finish for up to --drain-time. A second signal ends
it at once.

"oncemq serve --dev" runs a single node. To run three nodes on one Linux machine:

  (umask 077; openssl rand -hex 32 > cluster.secret)
  for n in 1 2 3; do
    oncemq serve --dev --name mq$n --data mq$n --listen 127.0.0.$n:5672 --admin 127.0.0.$n:8161 \
      --members mq1=127.0.0.1:5673,mq2=127.0.0.2:5673,mq3=127.0.0.3:5673 \
      --cluster-secret-file cluster.secret &
  done

Without --dev, clients must authenticate; create a user with "oncemq user add". Clients on other
machines need TLS, and are served only once a user exists. This creates a self-signed certificate
and the user admin:

  oncemq config secrets secrets --hosts mq1.example.org
  oncemq cluster init --data oncemq-data
  oncemq serve --listen-tls 0.0.0.0:5671 --tls-cert secrets/tls.crt --tls-key secrets/tls.key

The --tls-cert, --tls-key and --tls-client-ca files are reloaded when they change. The node
prints one line to standard output when it is ready; logs go to standard error.

Exit status: 0 stopped by a signal, 1 the node failed, 2 invalid settings. A node that crashes
ends by SIGABRT, which a shell reports as 134.`,
		Args: noArgs,
		RunE: serve,
	}
	startsNodes.mark(c)
	groupSettingsInHelp(c)
	return withSettings(c, true)
}

// serve runs the node.
func serve(c *cobra.Command, _ []string) error {
	abortOnCrash()
	reload := make(chan os.Signal, 1)
	signal.Notify(reload, syscall.SIGHUP)
	defer signal.Stop(reload)
	sources := sourcesOf(c)
	values, err := sources.LoadContext(c.Context())
	if errors.Is(err, context.Canceled) {
		return nil // a signal stopped it while it waited for a pipe
	}
	sources.Started = values
	cfg, err2 := values.Parse()
	if err = errors.Join(err, err2); err != nil {
		return err
	}
	relaxTimers()
	tuneMemory(node.PlanMemory(cfg.Sizes))
	asJSON := cfg.LogFormat == "json" || (cfg.LogFormat == "auto" && !isTerminal(c.ErrOrStderr()))
	logger := slog.New(events.Handler(c.ErrOrStderr(), asJSON))
	for _, text := range values.Warnings() {
		logger.Warn("a setting should be rewritten", "event", "config.outdated", "detail", text)
	}
	for _, text := range ignoredSettings(values, &cfg, true) {
		logger.Warn("a setting has no effect", "event", "config.ignored", "detail", text)
	}
	for _, text := range node.MemoryWarnings(cfg.Sizes) {
		logger.Warn("large messages can make this node exceed its memory limit", "event", "config.memory", "detail", text)
	}
	warnOfLoopback(&cfg, logger)
	err = node.Serve(c.Context(), node.Options{
		Values: values, Sources: sources, Reload: reload, NotifySocket: os.Getenv("NOTIFY_SOCKET"),
		Config: cfg, Version: versionText(), Ready: c.OutOrStdout(), Logger: logger, DevRoutes: bench.Routes,
		Fatal: func(err error) {
			logger.Error("fatal error; the node is exiting", "event", "node.failed", "error", err)
			if errors.Is(err, replica.ErrDiverged) {
				err = restartProcess()
				logger.Error("restarting the process failed", "event", "node.again", "error", err)
			}
			os.Exit(exitFailed)
		},
	})
	if err != nil {
		return fmt.Errorf("node in %s: %w", cfg.Data, err)
	}
	return nil
}

// restartProcess replaces this process with a new one that has the same command line. It returns only on error.
// With safety off, a node may have acknowledged operations that the cluster never got; restarting discards them
// and loads the cluster's state.
func restartProcess() error {
	binary, err := os.Executable()
	if err != nil {
		return err
	}
	return syscall.Exec(binary, os.Args, os.Environ())
}

// tuneMemory trades memory for fewer garbage collections. A node's live heap is usually small and free of
// pointers, so with Go's default the collector would run after every few megabytes of traffic. A deep backlog
// gets less headroom, and --memory is the upper limit. GOGC and GOMEMLIMIT in the environment override this.
func tuneMemory(m node.Memory) {
	if os.Getenv("GOGC") == "" {
		node.PaceCollector()
		go node.ReturnIdleMemory()
	}
	if os.Getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(m.Heap)
	}
}

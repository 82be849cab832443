package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"os/signal"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/cli/terminal"
	"github.com/oncemq/oncemq/internal/config"
)

// These are the exit statuses.
const (
	// exitOK means that the command succeeded.
	exitOK = 0
	// exitFailed means that the command failed. Standard error says why.
	exitFailed = 1
	// exitWrong means that the usage or a setting is wrong, or a check found a problem: check, demo, bench, grant test
	// and def diff --exit-code use it. Read the output, or --help.
	exitWrong = 2
	// exitUnknown means that "oncemq check" could not determine the answer. Check the node's address and the API token.
	exitUnknown = 3
)

// Main runs the process's command line and returns the exit status. release is the version that the linker set, or
// empty. Call it once: it takes over SIGINT and SIGTERM.
func Main(release string) int {
	version = release
	signalled, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	ctx, cancel := context.WithCancelCause(context.Background())
	// The first signal starts a graceful stop. Restoring the default handlers lets a second one kill the
	// process. That comes first, or a signal that follows the first sign of the stop could be lost.
	context.AfterFunc(signalled, func() {
		stop()
		cancel(context.Cause(signalled))
	})
	return run(ctx, os.Args[1:], os.Stdout, os.Stderr)
}

// errCheck is returned by a command whose checks failed, after it has printed the failures.
var errCheck = errors.New("oncemq: a check failed")

// rootCommand returns the whole command tree.
func rootCommand(stdout io.Writer) *cobra.Command {
	root := noun("oncemq", "A highly available transactional message broker that records the outcome of a commit",
		versionCommand(), manCommand(), contextCommand())
	root.SilenceUsage = true
	root.SilenceErrors = true
	root.DisableAutoGenTag = true
	root.PersistentFlags().StringP("config", "c", "", "`FILE` with the node's settings (default: $ONCEMQ_CONFIG)")
	group := func(title string, commands ...*cobra.Command) {
		root.AddGroup(&cobra.Group{ID: title, Title: title + ":"})
		for _, c := range commands {
			c.GroupID = title
			root.AddCommand(c)
		}
	}
	group("Run", serveCommand(), demoCommand(), benchCommand(), configCommand(), clusterCommand())
	group("Messages", queueCommand(), addressCommand(adminapi.KindTopic, topicColumns()), subCommand(), msgCommand(),
		dlqCommand(), txCommand(), policyCommand(), routeCommand(), scheduleCommand(), bridgeCommand(), defCommand(),
		migrateCommand())
	group("Access", userCommand(), roleCommand(), grantCommand(), limitCommand(), tokenCommand())
	group("Watch", statusCommand(), topCommand(), checkCommand(), eventsCommand(), connCommand(), sessionCommand(),
		linkCommand(), consumerCommand(), leftoverCommand(), traceCommand(), reportCommand())
	backups := backupCommand()
	backups.AddCommand(pruneBackupsCommand())
	group("Data", backups, fsckCommand(), recoverCommand())
	root.SetFlagErrorFunc(flagError)
	root.SetOut(stdout)
	root.InitDefaultCompletionCmd()
	root.Version = versionLine()
	root.SetVersionTemplate("{{.Version}}\n")
	addGuesses(root)
	addExamples(root)
	readTyped(root)
	return root
}

// run executes one command line on the process's standard input, and returns the exit status.
func run(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	return runWith(ctx, args, os.Stdin, stdout, stderr)
}

// runWith is run with the given standard input. It is the one place that escapes output: commands print names and
// messages that others chose, and must use terminal.Raw to write anything that a terminal would obey.
func runWith(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	out, errs := terminal.NewWriter(stdout), terminal.NewWriter(stderr)
	root := rootCommand(out)
	ctx, stop := endOnHangUp(ctx, root, args)
	defer stop()
	root.SetErr(errs)
	root.SetIn(standardInput(ctx, stdin, errs))
	root.SetArgs(args)
	err := explainOwner(executePromptly(ctx, root, args, out.Flush))
	switch {
	case err == nil:
		return exitOK
	case errors.Is(err, errCheck):
		return exitWrong
	case errors.Is(err, errUnknown):
		return exitUnknown
	case errors.Is(err, context.Canceled), errors.Is(err, adminapi.ErrMayHaveApplied):
	case errors.As(err, new(*url.Error)):
		err = fmt.Errorf("%w; is a node running there? Select another with --admin, --context or -c", err)
	case adminapi.StatusOf(err) == http.StatusUnauthorized:
		err = fmt.Errorf("%w; pass the API token with --admin-token-file, or the node's settings file with -c", err)
	case errors.Is(err, config.ErrUsage):
		c, _, _ := root.Find(args) // the longest known command, even with an error
		fmt.Fprintf(errs, "%s\nSee %s --help.\n", errorText(err), cmp.Or(c, root).CommandPath())
		return exitWrong
	}
	fmt.Fprintln(errs, errorText(err))
	return exitFailed
}

// stopGrace is how long a command has to finish after its context has ended.
const stopGrace = 3 * time.Second

// executePromptly runs a command line and then flush. Once ctx has ended it waits no longer than stopGrace, because not
// every step can be interrupted: a write to a full pipe, or the scan of a data directory. Abandoning such a step is as
// safe as a crash, which every command survives.
func executePromptly(ctx context.Context, root *cobra.Command, args []string, flush func() error) error {
	c, _, _ := root.Find(args) // a line without a command fails at once below
	stop := ctx.Done()
	if c != nil && runsNodes(c, args) {
		stop = nil
	}
	done := make(chan error, 1)
	go func() { done <- cmp.Or(root.ExecuteContext(ctx), flush()) }()
	select {
	case err := <-done:
		return err
	case <-stop:
	}
	select {
	case err := <-done:
		return err
	case <-time.After(stopGrace):
		return context.Canceled
	}
}

// runsNodes reports whether a command may run nodes, which it must shut down gracefully. A second signal still
// kills it.
func runsNodes(c *cobra.Command, args []string) bool {
	// The flags are not parsed yet.
	temporary := slices.ContainsFunc(args, func(arg string) bool { return strings.HasPrefix(arg, "--cluster") })
	return startsNodes.of(c) || (startsNodesOnRequest.of(c) && temporary)
}

// errorText returns an error's message for people. Errors of many packages begin with "oncemq: ", so a chain of them
// would repeat it; it stays only at the very start.
func errorText(err error) string {
	text := strings.ReplaceAll(err.Error(), context.Canceled.Error(), "interrupted")
	if strings.HasPrefix(text, errorPrefix) {
		return errorPrefix + withoutPrefixes(text)
	}
	return withoutPrefixes(text)
}

const errorPrefix = "oncemq: "

// prefixes matches errorPrefix where an error's message begins, but not at the end of a path.
var prefixes = regexp.MustCompile(`(^|[:;,] |[(\n])(?:` + errorPrefix + `)+`)

func withoutPrefixes(text string) string { return prefixes.ReplaceAllString(text, "$1") }

// noArgs refuses arguments that are not flags.
func noArgs(c *cobra.Command, args []string) error {
	if len(args) > 0 {
		return fmt.Errorf("%w: %s takes only flags, but got the argument %q", config.ErrUsage, c.CommandPath(), args[0])
	}
	return nil
}

package cli

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/cli/terminal"
	"github.com/oncemq/oncemq/internal/cluster/backup"
	"github.com/oncemq/oncemq/internal/config"
	"github.com/oncemq/oncemq/internal/input"
)

// backupFlags holds the flags of the backup commands.
type backupFlags struct {
	rate, keepFree    string
	stale, record     bool
	data, node, peers string
	recipients        []string
	identity          string
}

func backupCommand() *cobra.Command {
	var f backupFlags
	c := &cobra.Command{
		Use:   "backup",
		Short: "Create, verify and restore backups",
		Long: `Create, verify and restore backups. A backup is a consistent snapshot of the whole cluster,
taken while it runs.

A backup contains all messages and the password hashes. Unless it is encrypted with --recipient,
anyone who has the file can read the messages and try to guess the passwords.`,
		Args: noVerb,
		RunE: func(c *cobra.Command, _ []string) error { return c.Help() },
	}
	create := &cobra.Command{
		Use: "create [FILE|-]", Short: "Back up everything that the cluster has acknowledged",
		Long: `Create a backup through the admin API of any ready node. It is written to a new FILE, or to
standard output (-). The file appears only once the backup is complete and verified. Without
FILE, it is named after the current time. The cluster records it as its last good backup, except
with --stale or -.`,
		Args: oneFile(true),
		RunE: func(c *cobra.Command, args []string) error { return createBackup(c, f, append(args, "")[0]) },
	}
	withTarget(create, anyNode)
	create.Flags().StringVar(&f.rate, "rate", "128MiB",
		"maximum `BYTES` per second to read from the node's disk; 0 means no limit")
	create.Flags().StringVar(&f.keepFree, "keep-free", "256MiB",
		"`BYTES` that must stay free on FILE's disk, which may also be the node's")
	create.Flags().BoolVar(&f.stale, "stale", false,
		"allow a node without a quorum; the backup may lack the latest changes")
	create.Flags().StringSliceVar(&f.recipients, "recipient", nil,
		"encrypt the backup for this public age `KEY`; repeat it for several")
	verify := &cobra.Command{
		Use: "verify FILE|-", Short: "Check every checksum of a backup", Args: oneFile(false),
		RunE: func(c *cobra.Command, args []string) error {
			prepareTempDir(c)
			return fromBackup(c, args[0], f.identity, func(r io.Reader) error {
				info, err := backup.Verify(r)
				if err != nil {
					return err
				}
				if f.record {
					if err := recordBackup(c, &info); err != nil {
						return err
					}
				}
				return printBackup(c, "intact", args[0], &info)
			})
		},
	}
	addIdentityFlag(verify, &f)
	withTarget(verify, anyNode)
	verify.Flags().BoolVar(&f.record, "record", false, "tell the cluster that this backup is good; only this needs a node")
	for _, x := range []*cobra.Command{create, verify, restoreCommand()} {
		c.AddCommand(withOutput(x))
	}
	return c
}

func restoreCommand() *cobra.Command {
	var f backupFlags
	restore := &cobra.Command{
		Use:   "restore FILE|- --data DIR --node N [--peers IDS]",
		Short: "Create a node's data directory from a backup",
		Long: `Create the data directory for a node of a new cluster from a backup. DIR must be empty or not
exist. For three or five nodes, restore the same backup for each node with the same --peers,
then start them all.

The result is a new cluster with a new timeline. Transactions that were open or in
doubt at the time of the backup, or began later, report Expired. Messages that consumers held
unsettled are redelivered. Do not let the old and the new cluster serve the same clients.`,
		Args: oneFile(false),
		RunE: func(c *cobra.Command, args []string) error { return restoreBackup(c, f, args[0]) },
	}
	restore.Flags().StringVar(&f.data, "data", "", "data `DIR` to create")
	restore.Flags().StringVar(&f.node, "node", config.DefaultNode, "`ID` of the node to restore")
	restore.Flags().StringVar(&f.peers, "peers", "",
		"`IDS` of all nodes of the new cluster, such as 1,2,3, or their --peers value (default: only this node)")
	addIdentityFlag(restore, &f)
	return restore
}

// oneFile accepts one FILE argument, or also none if optional is set.
func oneFile(optional bool) cobra.PositionalArgs {
	return func(c *cobra.Command, args []string) error {
		if (len(args) == 1 && args[0] != "") || (len(args) == 0 && optional) {
			return nil
		}
		return fmt.Errorf("%w: %s takes one FILE, or - for standard input or output", config.ErrUsage, c.CommandPath())
	}
}

// createBackup downloads a backup from a node.
func createBackup(c *cobra.Command, f backupFlags, file string) error {
	api, err := clientOf(c)
	if err != nil {
		return err
	}
	rate, err := config.ParseBytes(f.rate)
	if err != nil {
		return config.Fault("rate", f.rate, err.Error(), "a number of bytes a second such as 128MiB, or 0")
	}
	keepFree, err := config.ParseBytes(f.keepFree)
	if err != nil {
		return config.Fault("keep-free", f.keepFree, err.Error(), "a number of bytes such as 256MiB, or 0")
	}
	recipients, err := recipientsOf(c, f.recipients)
	if err != nil {
		return err
	}
	if file == "" {
		file = nextBackupName(c, ".", time.Now())
		if len(recipients) > 0 {
			file += encryptedSuffix
		}
	}
	if file == "-" && terminal.Is(c.OutOrStdout()) {
		return fmt.Errorf("%w: refusing to write a backup to a terminal; name a file or redirect the output",
			config.ErrUsage)
	}
	if file != "-" {
		if err := backup.Absent(file); err != nil {
			return err // fail before the node starts the backup
		}
	}
	body, err := api.OpenBackup(c.Context(), rate, f.stale)
	if err != nil {
		return err
	}
	defer body.Close()
	var got meter
	stream, end := io.TeeReader(body, &got), progress(c, "MiB", 0, func() uint64 { return got.bytes.Load() >> 20 })
	prepareTempDir(c)
	if file == "-" {
		signal.Ignore(syscall.SIGPIPE) // a reader that goes away must not leave the temporary files behind
		out := interruptibleWriter(c.Context(), terminal.Raw(c.OutOrStdout()))
		info, err := backup.Copy(out, stream, uint64(keepFree), recipients...)
		end()
		if err != nil {
			return err
		}
		c.SetOut(c.ErrOrStderr())
		return printBackup(c, "created", "standard output", &info)
	}
	info, err := backup.Save(stream, file, uint64(keepFree), recipients...)
	end()
	if err != nil {
		return err
	}
	noteBackup(c, file, &info, f.stale)
	return printBackup(c, "created", file, &info)
}

// noteBackup tells "backup prune" of a backup, and the cluster too if it is a good one. A failure is only a warning,
// because the file is usable, and the backup's age then errs on the safe side.
func noteBackup(c *cobra.Command, file string, info *backup.Info, stale bool) {
	if _, prunable := timeInBackupName(filepath.Base(file)); prunable {
		if err := backup.WriteChecksumFile(file, info); err != nil {
			c.PrintErrln("warning: cannot write the backup's checksum file:", err)
		}
	}
	if stale || info.Unchecked != nil {
		return
	}
	err := recordBackup(c, info)
	tooOld := adminapi.StatusOf(err) == http.StatusNotFound || adminapi.StatusOf(err) == http.StatusNotImplemented
	if err != nil && !tooOld {
		c.PrintErrf("warning: %v; run \"oncemq backup verify --record\" on it\n", err)
	}
}

func recordBackup(c *cobra.Command, info *backup.Info) error {
	m := &info.Manifest
	good := adminapi.GoodBackup{Cluster: fmt.Sprintf("%x", m.Cluster), Timeline: m.Timeline, Created: info.Made}
	api, err := clientOf(c)
	if err == nil {
		err = adminapi.RecordBackup(good).Run(c.Context(), api)
	}
	if err != nil {
		return fmt.Errorf("the backup is intact, but recording it failed: %w", err)
	}
	return nil
}

// prepareTempDir sets TMPDIR to the local node's data directory if it is not set and /tmp cannot be written. In our
// container image, that volume is the only place for the files of a verification, or of temporary nodes.
func prepareTempDir(c *cobra.Command) {
	if os.Getenv("TMPDIR") != "" || isWritable(os.TempDir()) {
		return
	}
	own, _ := localSettings(c) // an invalid setting elsewhere does not matter
	if data := own.Of("data").Text; data != "" && isWritable(data) {
		_ = os.Setenv("TMPDIR", data) // fails only for an invalid name
	}
}

func isWritable(dir string) bool {
	probe, err := os.MkdirTemp(dir, ".oncemq-verify-")
	return err == nil && os.Remove(probe) == nil
}

// fromFile calls fn with a file, or with standard input if file is "-". It adds a file's name to fn's error.
func fromFile(c *cobra.Command, file string, fn func(io.Reader) error) error {
	if file == "-" {
		return fn(c.InOrStdin())
	}
	r, err := input.Open(c.Context(), file)
	if err != nil {
		return err
	}
	defer r.Close()
	if err := fn(r); err != nil {
		return fmt.Errorf("%s: %w", file, err)
	}
	return nil
}

func restoreBackup(c *cobra.Command, f backupFlags, file string) error {
	node, nodes, err := config.ParseNodes(f.node, f.peers)
	if err != nil {
		return err
	}
	if f.data == "" {
		return config.Fault("data", f.data, "no directory", "the path of a directory that doesn't exist, or is empty")
	}
	return fromBackup(c, file, f.identity, func(r io.Reader) error {
		info, err := backup.Restore(r, backup.RestoreOptions{Dir: f.data, Node: node, Voters: nodes})
		if err != nil {
			return err
		}
		c.PrintErrln("warning: this is a new cluster; before you start it, stop the old cluster's nodes for good, " +
			"or keep it away from their clients; to repair one node of a cluster, replace that node instead")
		return printBackup(c, fmt.Sprintf("restored to %s for node %d of %v", f.data, node, nodes), file, &info)
	})
}

// printBackup prints the summary of a backup.
func printBackup(c *cobra.Command, what, file string, i *backup.Info) error {
	if i.Unchecked != nil {
		c.PrintErrf("warning: the backup is complete, but was not checked for data that was corrupt on the node: %v; "+
			"run \"oncemq backup verify --record\" on it\n", i.Unchecked)
	}
	m, created := &i.Manifest, i.Made.UTC().Format(time.RFC3339Nano)
	return printResult(c, object{
		"file": file, "id": fmt.Sprintf("%x", i.ID), "created": created, "bytes": i.Bytes, "files": len(m.Files),
		"cluster": fmt.Sprintf("%x", m.Cluster), "timeline": m.Timeline, "node": m.Node, "entry": m.Index,
	}, "%s: %s; %d bytes, created %s by node %d of cluster %x, timeline %d, up to entry %d",
		file, what, i.Bytes, input.MomentText(i.Made), m.Node, m.Cluster, m.Timeline, m.Index)
}

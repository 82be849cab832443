package cli

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"time"

	"github.com/spf13/cobra"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/config"
	"github.com/oncemq/oncemq/internal/input"
	"github.com/oncemq/oncemq/internal/node"
	"github.com/oncemq/oncemq/internal/security/certs"
)

// initLimit is how long "cluster init" tries to create the first user. It allows for a very slow machine.
const initLimit = 5 * time.Minute

func initCommand() *cobra.Command {
	var data, user, ownCA string
	c := &cobra.Command{
		Use: "init", Short: "Create a one-node cluster that other nodes can join", Args: noArgs,
		Long: `Create a one-node cluster that other nodes can join. This generates the cluster ID, a CA and the
first node's certificate (in DIR/pki), and the first user. The user's password is printed once
and is not stored. DIR must be empty or belong to a single node, which keeps its data and users.
If the command is interrupted, run it again.

With --own-ca, you sign the nodes' certificates. The command creates a signing request
(DIR/pki/node.csr) instead of a CA. Have it signed, and install the certificate with "oncemq
cluster certify" before starting the node.

DIR/pki contains the cluster's private keys. Protect it like the rest of DIR.`,
		RunE: func(c *cobra.Command, _ []string) error {
			return node.Init(c.Context(), node.InitOptions{
				Data: data, User: user, OwnCA: ownCA, Limit: initLimit, Logger: quietLogger(c),
				Show: func(made node.Bootstrapped) error { return showBootstrapped(c, &made, data) },
			})
		},
	}
	c.Flags().StringVar(&data, "data", config.DefaultData, "data `DIR` of the first node")
	c.Flags().StringVar(&user, "user", node.FirstUser, "`NAME` of the first user")
	c.Flags().StringVar(&ownCA, "own-ca", "",
		"PEM `FILE` with your CAs, which sign the nodes' certificates (default: the cluster creates its own CA)")
	return c
}

// serveLine returns the command line that starts the node which c has set up, with the same settings.
func serveLine(c *cobra.Command) string {
	line, file := "oncemq serve", configFile(c)
	if file != "" {
		line += " -c " + file
	}
	for _, name := range []string{"data", "peer-listen", "advertise-peer"} {
		if value := flagOf(c, name); value != "" && (file == "" || c.Flags().Changed(name)) {
			line += " --" + name + " " + value
		}
	}
	return line
}

// signingHelp explains how to get a node's certificate signed by an external CA.
func signingHelp(data, identity string) string {
	return fmt.Sprintf("Have your CA sign %s/pki/node.csr, with the URI name %s, "+
		"for server and client authentication.\nThen: oncemq cluster certify --data %s --cert FILE\n",
		data, identity, data)
}

// quietLogger returns a logger that prints only warnings and errors.
func quietLogger(c *cobra.Command) *slog.Logger {
	return slog.New(slog.NewTextHandler(c.ErrOrStderr(), &slog.HandlerOptions{Level: slog.LevelWarn}))
}

func showBootstrapped(c *cobra.Command, cluster *node.Bootstrapped, data string) error {
	fingerprint := hex.EncodeToString(cluster.Authority[:])
	shown := map[string]any{
		"cluster": hex.EncodeToString(cluster.Cluster[:]), "node": cluster.Node, "ca_fingerprint": fingerprint,
	}
	if cluster.User != "" {
		shown["user"], shown["password"] = cluster.User, string(cluster.Password)
	}
	if cluster.Uncertified != "" {
		shown["uncertified"] = cluster.Uncertified
	}
	return show(c, shown, func(out io.Writer) error {
		fmt.Fprintf(out, "created cluster %x; its CA fingerprint (SHA-256) is %x\n", cluster.Cluster, cluster.Authority)
		if cluster.User != "" {
			fmt.Fprintf(out, "user:     %s\npassword: %s\nThe password is shown once; \"oncemq user passwd\" changes it.\n",
				cluster.User, string(cluster.Password))
		}
		if cluster.Uncertified != "" {
			_, _ = io.WriteString(out, signingHelp(data, cluster.Uncertified))
		}
		next := "oncemq serve --data " + data + " --peer-listen ADDR, where ADDR is"
		if configFile(c) != "" {
			next = serveLine(c) + ", with a peer-listen address that is"
		}
		_, err := fmt.Fprintf(out, "Next: %s reachable from the other nodes\n", next)
		return err
	})
}

func joinTokenCommand() *cobra.Command {
	var expires time.Duration
	var replace, site string
	c := &cobra.Command{
		Use: "token", Short: "Create a single-use join token for a new node", Args: noArgs,
		Long: `Create a join token that lets one node join the cluster. Keep it secret: anyone who has it can
become a member. It contains the members' addresses and the fingerprint of the cluster's CA, so
that the new node can verify the cluster. The cluster stores only its hash.`,
		RunE: connected(func(c *call) (err error) {
			want := adminapi.JoinBody{Lifetime: expires.String(), Site: site}
			if replace != "" {
				if want.Replace, err = nodeID(c, replace); err != nil {
					return err
				}
			}
			t, err := ask(c, adminapi.CreateJoinToken(want))
			if err != nil {
				return err
			}
			return c.printResult(t, "%s", t.Token)
		}),
	}
	c.Flags().DurationVar(&expires, "expires", 24*time.Hour, "how long the token is valid, 1m to 720h")
	c.Flags().StringVar(&replace, "replace", "", "`NODE`, by id or name, to remove once the new node has caught up")
	c.Flags().StringVar(&site, "site", "", "`NAME` of the node's site; at any but the active one it is a standby "+
		"(default: the site of --replace, or the active site)")
	return c
}

// joinFlags holds the flags of `cluster join`.
type joinFlags struct {
	tokenFile, data, name, peerListen, advertise, ownCA string
	timeout                                             time.Duration
}

func joinCommand() *cobra.Command {
	var j joinFlags
	c := &cobra.Command{
		Use: "join [TOKEN]", Short: "Set up an empty directory as a new member of a cluster",
		Long: `Set up an empty directory as a new member of a cluster. It receives a node ID, a certificate and
the cluster's CA. Then start the node with "oncemq serve" and the same --data and --peer-listen.
It catches up before it votes.

Other users of this machine can see a TOKEN on the command line; use --token-file to avoid that.
After a crash or a timeout, run the command again with the same token and --data.`,
		Args: func(c *cobra.Command, args []string) error {
			if len(args) > 1 || (len(args) == 1) == (j.tokenFile != "") {
				return fmt.Errorf("%w: %s takes one join token, as TOKEN or with --token-file",
					config.ErrUsage, c.CommandPath())
			}
			return nil
		},
		RunE: func(c *cobra.Command, args []string) error { return join(c, &j, args) },
	}
	flags := c.Flags()
	flags.StringVar(&j.tokenFile, "token-file", "", "`FILE` whose first line is the join token; - is standard input")
	flags.StringVar(&j.data, "data", config.DefaultData, "empty data `DIR` for the new node")
	flags.StringVar(&j.name, "name", "", "display `NAME` of the node (default: node-ID)")
	flags.StringVar(&j.peerListen, "peer-listen", config.DefaultPeerListen,
		"`ADDR` on which the node will listen for other nodes")
	flags.StringVar(&j.advertise, "advertise-peer", "",
		"`ADDR` that other nodes use to reach it; the host may be a DNS name (default: --peer-listen)")
	flags.StringVar(&j.ownCA, "own-ca", "", "PEM `FILE` with the CAs to trust if you sign the nodes' certificates; "+
		"must include the token's CA (default: the token's CA)")
	flags.DurationVar(&j.timeout, "timeout", 2*time.Minute, "how long to keep trying")
	return c
}

func join(c *cobra.Command, j *joinFlags, args []string) error {
	address, err := config.ReachableAt("peer-listen", j.peerListen, "advertise-peer", j.advertise)
	if err = errors.Join(err, config.PeerListen("peer-listen", j.peerListen), config.NodeName("name", j.name)); err != nil {
		return err
	}
	text, err := tokenText(c, j.tokenFile, args)
	if err != nil {
		return err
	}
	token, err := certs.ParseToken(text)
	if err != nil {
		return fmt.Errorf("%w: %w", config.ErrUsage, err)
	}
	ctx, cancel := context.WithTimeout(c.Context(), j.timeout)
	defer cancel()
	answered := waiting(c.ErrOrStderr(), func() string { return "a node of the cluster to admit this one" })
	joined, err := node.Join(ctx, node.JoinOptions{Token: token, Data: j.data, Name: j.name, Peer: address, OwnCA: j.ownCA, Logger: quietLogger(c)})
	answered()
	if err != nil {
		return fmt.Errorf("joining: %w", err)
	}
	shown := map[string]any{"cluster": hex.EncodeToString(joined.Cluster[:]), "node": joined.Node, "signed": !joined.Unsigned}
	return show(c, shown, func(out io.Writer) error {
		fmt.Fprintf(out, "this is node %d of cluster %x\n", joined.Node, joined.Cluster)
		if joined.Unsigned {
			fmt.Fprint(out, "This cluster uses an external CA. "+
				signingHelp(j.data, certs.Identity{Cluster: joined.Cluster, Node: joined.Node}.String()))
		}
		_, err := fmt.Fprintf(out, "Next: %s\n", serveLine(c))
		return err
	})
}

// tokenText returns the join token from the argument or from the file.
func tokenText(c *cobra.Command, file string, args []string) (string, error) {
	if len(args) == 1 {
		return input.Clean(args[0]), nil
	}
	return readSecret(c, file, input.Token)
}

package cli

import (
	"encoding/hex"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/oncemq/oncemq/internal/config"
	"github.com/oncemq/oncemq/internal/input"
	"github.com/oncemq/oncemq/internal/node"
)

func certifyCommand() *cobra.Command {
	var opts node.CertifyOptions
	c := &cobra.Command{
		Use: "certify --cert FILE", Short: "Install a node certificate signed by your own CA", Args: noArgs,
		Long: `Install or renew a node's peer certificate, signed by your own CA. The command first checks the
node's URI name (oncemq://CLUSTER/NODE), the key, that the certificate allows both server and
client authentication, and that its CA is in DIR/pki/ca.crt. A running node picks it up within
seconds.`,
		RunE: func(c *cobra.Command, _ []string) error {
			if opts.Cert == "" {
				return config.Fault("cert", opts.Cert, "no file",
					"a PEM file with the node's certificate and any intermediate certificates")
			}
			id, expires, err := node.Certify(opts)
			if err != nil {
				return fmt.Errorf("certify: %w", err)
			}
			shown := map[string]any{
				"cluster": hex.EncodeToString(id.Cluster[:]), "node": id.Node, "expires": expires.UTC().Format(time.RFC3339),
			}
			return printResult(c, shown, "installed the certificate for node %d of cluster %x, valid until %s",
				id.Node, id.Cluster, input.MomentText(expires))
		},
	}
	c.Flags().StringVar(&opts.Data, "data", config.DefaultData, "data `DIR` of the node")
	c.Flags().StringVar(&opts.Cert, "cert", "", "PEM `FILE` with the certificate and its chain")
	c.Flags().StringVar(&opts.Key, "key", "",
		"PEM `FILE` with its private key (default: the key of the node's signing request)")
	return c
}

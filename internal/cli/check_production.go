package cli

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/admin/diagnose"
	"github.com/oncemq/oncemq/internal/config"
	"github.com/oncemq/oncemq/internal/security/certs"
)

// productionCommand has the same default limits as the alerts in packaging/watch.
func productionCommand() *cobra.Command {
	var p diagnose.Production
	parts := strings.Join(diagnose.ProductionParts(), ", ")
	c := checker(anyNode, "production", "Check that all nodes are set up for production\nIts parts are: "+parts+".",
		func(c *call) adminapi.Finding { return checkProduction(c, p) })
	c.Flags().String("ca", "", "PEM `FILE` with the CAs that clients trust, which must accept every node "+
		"(default: the context's, or one that accepts some node)")
	c.Flags().DurationVar(&p.MaxBackupAge, "max-backup-age", 26*time.Hour,
		"critical if the last good backup is older than `TIME`")
	c.Flags().DurationVar(&p.MaxSync, "max-sync", 50*time.Millisecond,
		"critical if the median of a disk's latest syncs is above `TIME`")
	c.Flags().Uint64Var(&p.CertDays, "days", adminapi.DefaultCertDays,
		"critical if a certificate expires within `N` days")
	c.Flags().StringSliceVar(&p.Skip, "skip", nil, "comma-separated `PARTS` to leave out")
	c.PreRunE = func(*cobra.Command, []string) error {
		for _, name := range p.Skip {
			if !slices.Contains(diagnose.ProductionParts(), name) {
				return config.Fault("skip", name, "not a part of this check", parts)
			}
		}
		return nil
	}
	return c
}

func checkProduction(c *call, p diagnose.Production) adminapi.Finding {
	t, err := targetOf(c.Command)
	if err != nil {
		return diagnose.Failed(c.Name(), err)
	}
	trusted, err := certs.Client(cmp.Or(c.text("ca"), t["ca"]), "", "")
	if err != nil {
		return diagnose.Failed(c.Name(), err)
	}
	p.CAs = trusted.RootCAs
	if c.api.TLS != nil {
		p.AdminCAs = c.api.TLS.RootCAs
	}
	return p.Check(c.Context(), c.api)
}

package node

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"time"

	"github.com/oncemq/oncemq/internal/admin"
	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/bridge/host"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/config"
)

// securityEvery is how often a node rechecks its clients' certificates and passwords, and the bridges' secrets.
const securityEvery = time.Second

// securityFindings are sentences for the fields of the same names in adminapi.Status.
type securityFindings struct{ alarms, warnings []string }

func (p *process) setSecurity(s config.Security) {
	p.security.Store(&s)
	if len(s.CleartextNetworks) > 0 {
		p.logger.Warn(cleartextWarning(s.CleartextNetworks), "event", "config.insecure", "flag", "--cleartext-networks")
	}
}

func cleartextWarning(networks []netip.Prefix) string {
	return fmt.Sprintf("the setting cleartext-networks accepts passwords without TLS from %v: "+
		"anyone on the network path can read them", networks)
}

func (p *process) bridgeSecrets() string { return p.security.Load().BridgeSecrets }

// checkBridgeSecrets warns if dir is set and is no directory. A node starts anyway, because only its bridges need it.
func checkBridgeSecrets(dir string) (warnings []string) {
	info, err := os.Stat(dir)
	if dir == "" || (err == nil && info.IsDir()) {
		return nil
	}
	return []string{fmt.Sprintf("bridge-secrets: found no directory %s, so no bridge can read its secret", dir)}
}

// trustsNetwork implements server.Config.TrustsNetwork.
func (p *process) trustsNetwork(client netip.Addr) bool {
	return inNetworks(p.security.Load().CleartextNetworks, client)
}

// isProxy implements the field IsProxy of server.Config and admin.Config.
func (p *process) isProxy(peer netip.Addr) bool {
	return inNetworks(p.security.Load().ProxyNetworks, peer)
}

func inNetworks(networks []netip.Prefix, host netip.Addr) bool {
	host = host.Unmap().WithZone("")
	return slices.ContainsFunc(networks, func(network netip.Prefix) bool { return network.Contains(host) })
}

// watchSecurity closes the connections of withdrawn certificates and ended passwords, and keeps the node's
// securityFindings current, until ctx ends.
func (n *Node) watchSecurity(ctx context.Context) {
	p := n.opts.process
	tick := time.NewTicker(securityEvery)
	defer tick.Stop()
	var lists, bridges securityFindings
	for {
		n.users.recheckPasswords(ctx)
		var found securityFindings
		lists = n.checkCertificates(lists)
		found.alarms = append(found.alarms, lists.alarms...)
		found.warnings = append(found.warnings, lists.warnings...)
		if networks := p.security.Load().CleartextNetworks; len(networks) > 0 {
			found.warnings = append(found.warnings, cleartextWarning(networks))
		}
		bridges = n.checkBridgePasswords(ctx, bridges)
		found.alarms = append(found.alarms, bridges.alarms...)
		found.warnings = append(found.warnings, bridges.warnings...)
		n.view.security.Store(&found)
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// checkCertificates applies changed certificate files, and logs the findings that last lacks.
func (n *Node) checkCertificates(last securityFindings) securityFindings {
	alarms, warnings := n.opts.process.tls.Recheck(time.Now())
	for _, finding := range slices.Concat(alarms, warnings) {
		if !slices.Contains(last.alarms, finding) && !slices.Contains(last.warnings, finding) {
			n.opts.Logger.Warn("the TLS files need attention", "event", "tls.failed", "error", finding)
		}
	}
	return securityFindings{alarms, warnings}
}

// checkBridgePasswords finds stored passwords and unreadable secrets, and logs the warnings that last lacks. Followers
// and standbys check too, or a missing file would show only after a failover. It returns last if the state is busy.
func (n *Node) checkBridgePasswords(ctx context.Context, last securityFindings) (found securityFindings) {
	limited, cancel := context.WithTimeout(ctx, securityEvery)
	defer cancel()
	bridges, err := admin.Ask(limited, n.replica.ReadStale, func(v *state.View) []state.BridgeInfo {
		return v.Bridges(time.Now().UnixMilli())
	})
	if err != nil {
		return last
	}
	for _, b := range bridges {
		switch {
		case b.Password != "":
			warning := adminapi.StoredPasswordWarning(b.Name)
			found.warnings = append(found.warnings, warning)
			if !slices.Contains(last.warnings, warning) {
				n.opts.Logger.Warn(warning, "event", "bridge.password", "bridge", b.Name)
			}
		case b.SecretName != "":
			if _, err := host.Password(ctx, &b.Bridge, n.opts.process.bridgeSecrets()); err != nil {
				found.alarms = append(found.alarms, fmt.Sprintf("bridge %s cannot log in from this node: %v", b.Name, err))
			}
		}
	}
	return found
}

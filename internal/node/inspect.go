package node

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/oncemq/oncemq/internal/admin"
	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/config"
	"github.com/oncemq/oncemq/internal/input"
	"github.com/oncemq/oncemq/internal/security/certs"
)

// inspectTimeout is shorter than the wait of the node that asks, so that it learns why there is no result.
const inspectTimeout = 2500 * time.Millisecond

// inspect implements admin.Config.Inspect.
func (n *Node) inspect(ctx context.Context) adminapi.Resources {
	ctx, cancel := context.WithTimeout(ctx, inspectTimeout)
	defer cancel()
	found, err := input.Await(ctx, func() (adminapi.Inspection, error) { return n.inspectFiles(ctx) })
	if err != nil {
		found.StartFaults = []string{fmt.Sprintf("it could not read its files and its state within %v: "+
			"check its disks and mounts, and repeat the check", inspectTimeout)}
	}
	own := n.resources()
	own.Inspection = &found
	return own
}

// inspectFiles may block beyond the end of ctx.
func (n *Node) inspectFiles(ctx context.Context) (found adminapi.Inspection, err error) {
	p := n.opts.process
	select {
	case p.inspecting <- struct{}{}:
		defer func() { <-p.inspecting }()
	case <-ctx.Done():
		return found, ctx.Err()
	}
	// A read that ctx abandoned would go on without the token.
	err = checkRestart(context.WithoutCancel(ctx), &n.opts, &found)
	if err != nil {
		found.StartFaults = strings.Split(strings.ReplaceAll(err.Error(), config.ErrUsage.Error()+": ", ""), "\n")
	}
	found.DataInMemory = inMemory(n.opts.Config.Data)
	if p.tls != nil {
		found.Chain = p.tls.Chain()
	}
	found.CAs, err = n.trustedCAs(ctx)
	return found, err
}

// checkRestart returns the errors that a running node would meet if it started again, with its present flags and
// environment. It notes in found what it cannot tell.
func checkRestart(ctx context.Context, running *Options, found *adminapi.Inspection) error {
	if running.Values == nil {
		found.StartUnknown = "a program has configured it"
		return nil
	}
	sources := running.Sources
	sources.Started = nil
	if isStream(sources.File) {
		found.StartUnknown = "its settings come from a pipe"
		return nil
	}
	values, err := sources.LoadContext(ctx)
	cfg, err2 := values.Parse()
	if err = errors.Join(err, err2); err != nil {
		return err
	}
	unread := []string{"audit-log", "admin-password-file", "join-token-file"} // by a node that has data
	for _, v := range values {
		if v.Traits&config.Path != 0 && !slices.Contains(unread, v.Name) && isStream(v.Text) {
			found.StartUnknown = "its " + v.Name + " is a pipe"
			return nil
		}
	}
	if !sameFile(cfg.Data, running.Config.Data) {
		return fmt.Errorf("its data is in %s, but the setting data now names %s", running.Config.Data, cfg.Data)
	}
	faults, doubts := startFaults(ctx, cfg, slog.New(slog.DiscardHandler))
	if err := errors.Join(slices.Concat(faults, doubts, checkNewPorts(&cfg, &running.Config))...); err != nil {
		return err
	}
	found.Pending = running.process.pending(values, &cfg)
	return errors.Join(
		checkNextSecret(ctx, &cfg, running.formation), checkNextCertificate(&cfg, found.Pending),
		checkMovedPorts(&cfg, &running.Config))
}

// isStream reports whether reading a file could block, or take its contents away from the next start.
func isStream(path string) bool {
	info, err := os.Stat(path)
	return err == nil && !info.Mode().IsRegular() && !info.IsDir()
}

func sameFile(a, b string) bool {
	x, err := os.Stat(a)
	y, err2 := os.Stat(b)
	return err == nil && err2 == nil && os.SameFile(x, y)
}

// checkNewPorts tries the ports of next that the running node does not hold.
func checkNewPorts(next, running *config.Serve) (results []error) {
	for _, l := range next.Listeners() {
		if !slices.ContainsFunc(running.Listeners(), func(held config.Listener) bool { return held.Port == l.Port }) {
			results = append(results, tryListening(l))
		}
	}
	return results
}

// trustedCAs returns the value of adminapi.Inspection.CAs.
func (n *Node) trustedCAs(ctx context.Context) (all []adminapi.TrustedCA, err error) {
	now := time.Now()
	add := func(use string, ca *x509.Certificate, maybeUnused bool) {
		if ca != nil {
			all = append(all,
				adminapi.TrustedCA{For: use, Subject: certs.Subject(ca), Expires: ca.NotAfter.UTC(), MaybeUnused: maybeUnused})
		}
	}
	// A server needs only one CA of a bundle, and some CA of a system's bundle is always about to expire.
	addBundle := func(use string, cas certs.CAs) {
		last := cas.LastToExpire()
		add(use, last, false)
		if next := cas.NextToExpire(now); next != last {
			add(use, next, true)
		}
	}
	p := n.opts.process
	if p.tls != nil {
		add("tls-client-ca", p.tls.ClientCAs().NextToExpire(now), false)
	}
	addBundle("ldap-ca", p.logins.Load().LDAPCAs)
	addBundle("oidc-ca", p.logins.Load().OIDCCAs)
	bridges, err := admin.Ask(ctx, n.replica.ReadStale, func(v *state.View) []state.BridgeInfo {
		return v.Bridges(now.UnixMilli())
	})
	for i := range bridges {
		if b := &bridges[i]; b.State.Active() {
			addBundle("bridge "+b.Name, certs.ParseCAs([]byte(b.CA)))
		}
	}
	return all, err
}

package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"slices"
	"time"

	"github.com/oncemq/oncemq/internal/config"
	"github.com/oncemq/oncemq/internal/input"
)

// A node may start with its files, and still be refused by its peers or clients. The checks here find the changes for
// which that is certain. All others that could have that effect are reported as pending.

// pending returns the value of admin.Inspection.Pending, given the settings of the next start in both forms.
func (p *process) pending(values config.Values, next *config.Serve) (names []string) {
	files := loginFileTimes(next)
	p.mu.Lock()
	defer p.mu.Unlock()
	for i, v := range values {
		changed := v.Text != p.values[i].Text || !files[v.Name].Equal(p.loginFiles[v.Name])
		if changed && v.AffectsConnecting() {
			names = append(names, v.Name)
		}
	}
	return names
}

// loginFileTimes returns when the files that only a start or a reload reads were modified, by the name of the setting.
func loginFileTimes(cfg *config.Serve) map[string]time.Time {
	times := map[string]time.Time{}
	for name, path := range map[string]string{
		"tls-subjects": cfg.TLSSubjects, "ldap-ca": cfg.LDAPCA, "ldap-password-file": cfg.LDAPPasswordFile,
		"oidc-ca": cfg.OIDCCA, "oidc-client-secret-file": cfg.OIDCClientSecretFile,
	} {
		if info, err := os.Stat(path); err == nil {
			times[name] = info.ModTime()
		}
	}
	return times
}

// checkNextSecret refuses a cluster secret that the other members do not have. running may be nil.
func checkNextSecret(ctx context.Context, next *config.Serve, running *formation) error {
	// The members themselves compare what is in the present file.
	if len(running.list()) < 2 || next.ClusterSecretFile == "" || next.ClusterSecretFile == running.cfg.ClusterSecretFile {
		return nil
	}
	secret, err := readSecret(ctx, next)
	if err != nil || secret.Equal(running.secret.Load()) {
		return err
	}
	return fmt.Errorf("%s has another cluster secret than the one in use: to change the secret, first write it to %s "+
		"on every node", next.ClusterSecretFile, running.cfg.ClusterSecretFile)
}

// checkNextCertificate refuses a certificate that clients would refuse. It leaves the one in use to admin.Setup.
func checkNextCertificate(next *config.Serve, pending []string) error {
	matters := func(name string) bool { return name == "tls-cert" || name == "listen-tls" || name == "advertise-tls" }
	if next.ListenTLS == "" || !slices.ContainsFunc(pending, matters) {
		return nil
	}
	tls, err := loadCertificates(next, slog.New(slog.DiscardHandler))
	if err != nil || tls == nil {
		return err
	}
	if end := tls.Expires(); end.Before(time.Now()) {
		return fmt.Errorf("the certificate %s, or a CA above it, expired at %s: renew it",
			next.TLSCert, input.MomentText(end))
	}
	host, _, _ := net.SplitHostPort(cmp.Or(next.AMQPS, next.ListenTLS)) // the settings have been checked
	if host == "" || net.ParseIP(host).IsUnspecified() || tls.ValidFor(host) {
		return nil
	}
	return fmt.Errorf("it would advertise %s, which the certificate %s does not name: correct tls-cert or advertise-tls",
		host, next.TLSCert)
}

// checkMovedPorts refuses a listener that leaves the port which the node goes on advertising.
func checkMovedPorts(next, running *config.Serve) (err error) {
	for _, l := range []struct{ name, present, next, advertised string }{
		{"peer-listen", running.PeerListen, next.PeerListen, next.Peer},
		{"listen", running.Listen, next.Listen, next.AMQP},
		{"listen-tls", running.ListenTLS, next.ListenTLS, next.AMQPS},
	} {
		if port := portOf(l.advertised); port != "" && port == portOf(l.present) && port != portOf(l.next) {
			err = errors.Join(err, fmt.Errorf("it would still advertise %s, but %s has left that port: change both or neither",
				l.advertised, l.name))
		}
	}
	return err
}

// portOf returns the port of an address, or "" if it has none.
func portOf(address string) string {
	_, port, _ := net.SplitHostPort(address)
	return port
}

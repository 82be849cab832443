package certs

import (
	"context"
	"crypto/x509"
	"errors"
	"slices"
	"time"
)

// Client certificates are checked in the TLS handshake. This file checks them again when the files change.

// Holder is a connection or a request that must end when its client certificate is withdrawn, or when its port begins
// to require one.
type Holder struct {
	// Port is ClientPort, WebSocketPort or AdminPort.
	Port string
	// Chains are the verified chains of its handshake.
	Chains [][]*x509.Certificate
	// User and Peer are for the log.
	User, Peer string
	// NamesUser, if not nil, reports whether the certificate still stands for the same user.
	NamesUser func() bool
	// End is called at most once, and must not block.
	End func(reason string)

	checked trust // what it was last checked against
}

// trust is one version of a listener's files. Every reload gives a different value.
type trust struct {
	*listenerSettings
	revocations *revocations
	// emptied means that the last CA has left its file. The settings keep the previous CAs, for their revocations.
	emptied bool
}

// check returns an error if a certificate that a handshake has verified is revoked or has lost its CA, or if the port
// requires one and there is none.
func (t trust) check(port string, chains [][]*x509.Certificate) error {
	if len(chains) == 0 {
		if slices.Contains(t.required, port) {
			return errors.New("tls-require-client-cert now demands a client certificate")
		}
		return nil
	}
	if !t.trusts(chains[0]) {
		return errors.New("the CA of the client's certificate is no longer in tls-client-ca")
	}
	return t.revocations.check(chains)
}

func (t trust) trusts(chain []*x509.Certificate) bool {
	if t.config.ClientCAs == nil || t.emptied {
		return false
	}
	root := chain[len(chain)-1]
	opts := x509.VerifyOptions{
		Roots: t.config.ClientCAs, Intermediates: x509.NewCertPool(), KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny},
	}
	if _, err := root.Verify(opts); err == nil { // this needs no signature check
		return true
	}
	// The CA may have a new certificate for the same key.
	for _, c := range chain[1:] {
		opts.Intermediates.AddCert(c)
	}
	_, err := chain[0].Verify(opts)
	return err == nil
}

// Hold makes Recheck watch h until ctx ends. If the certificate has been withdrawn since the handshake, it returns the
// reason instead. It does nothing if l is nil.
func (l *Listener) Hold(ctx context.Context, h Holder) error {
	if l == nil {
		return nil
	}
	if err := l.checkHolder(&h, l.trust(time.Now())); err != nil {
		return err
	}
	l.holders.Store(&h, nil)
	context.AfterFunc(ctx, func() { l.holders.Delete(&h) })
	return nil
}

func (l *Listener) checkHolder(h *Holder, t trust) error {
	if h.checked == t {
		return nil
	}
	h.checked = t
	err := t.check(h.Port, h.Chains)
	if err == nil && h.NamesUser != nil && !h.NamesUser() {
		err = errors.New("by tls-subjects, the client's certificate no longer stands for its user")
	}
	if err != nil {
		l.logger.Warn("a client has no valid certificate any more, and its connection is closed", "event", "audit.revoked",
			"user", h.User, "source", "certificate", "peer", h.Peer, "reason", err)
	}
	return err
}

// Recheck reloads changed files, stores the revocations, and ends the holders of withdrawn certificates. The alarms say
// which files are unusable and why revocations may be missing. The warnings name the lists that cannot be verified.
// Calls must not overlap. l may be nil.
func (l *Listener) Recheck(now time.Time) (alarms, warnings []string) {
	if l == nil {
		return nil, nil
	}
	l.pair.Load().current(now)
	err := l.loadRevoked(now)
	t := l.trust(now)
	if err == nil {
		err = l.revoked.save(t.revocations)
	}
	if err != nil {
		alarms = append(alarms, "tls-crl: "+err.Error())
	}
	for key := range l.holders.Range {
		h := key.(*Holder)
		if err := l.checkHolder(h, t); err != nil {
			l.holders.Delete(h)
			h.End(err.Error())
		}
	}
	if err := l.pair.Load().lastingFailure(); err != nil {
		alarms = append(alarms, "the files of tls-cert and tls-key cannot be used, so the previous certificate applies, "+
			"and this node would not start again: "+err.Error())
	}
	if t.emptied {
		alarms = append(alarms, "the file of tls-client-ca has no CA, so every client certificate is refused")
	} else if err := l.files.Load().failure(); err != nil {
		alarms = append(alarms, "the file of tls-client-ca cannot be read, so the previous CAs apply: "+err.Error())
	}
	if err := l.lists.Load().failure(); err != nil {
		alarms = append(alarms, "the file of tls-crl cannot be read, so the previous revocation lists apply: "+err.Error())
	}
	return append(alarms, t.revocations.alarms(now)...), slices.Clone(t.revocations.warnings)
}

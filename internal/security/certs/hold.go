package certs

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"time"
)

// Client certificates are checked in the TLS handshake. This file checks them again when the files change.

// Holder is a connection or a request that must end when its client certificate is withdrawn.
type Holder struct {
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
	config      *tls.Config
	revocations *revocations
}

// check returns an error if a certificate that a handshake has verified is revoked, or has lost its CA.
func (t trust) check(chains [][]*x509.Certificate) error {
	if !t.trusts(chains[0]) {
		return errors.New("the CA of the client's certificate is no longer in tls-client-ca")
	}
	return t.revocations.check(chains)
}

func (t trust) trusts(chain []*x509.Certificate) bool {
	if t.config.ClientCAs == nil {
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
// reason instead. It does nothing if l is nil or h has no certificate.
func (l *Listener) Hold(ctx context.Context, h Holder) error {
	if l == nil || len(h.Chains) == 0 {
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
	err := t.check(h.Chains)
	if err == nil && h.NamesUser != nil && !h.NamesUser() {
		err = errors.New("by tls-subjects, the client's certificate no longer stands for its user")
	}
	if err != nil {
		l.logger.Warn("a client certificate was withdrawn, and its connection is closed", "event", "audit.revoked",
			"user", h.User, "source", "certificate", "peer", h.Peer, "reason", err)
	}
	return err
}

// Recheck reloads changed files, and ends the holders of withdrawn certificates. Its error means that the revocation
// lists in use may lack recent revocations. Calls must not overlap. l may be nil.
func (l *Listener) Recheck(now time.Time) error {
	if l == nil {
		return nil
	}
	t := l.trust(now)
	for key := range l.holders.Range {
		h := key.(*Holder)
		if err := l.checkHolder(h, t); err != nil {
			l.holders.Delete(h)
			h.End(err.Error())
		}
	}
	if l.revocations.Load().failing() {
		return errors.New("the file of tls-crl cannot be read, so its previous contents apply: see the event tls.failed")
	}
	if next := t.revocations.nextUpdate; !next.IsZero() && now.After(next) {
		return fmt.Errorf("a revocation list in tls-crl is out of date since %s: get a new one from its CA",
			next.UTC().Format(time.RFC3339))
	}
	return nil
}

package certs

import (
	"crypto/x509"
	"errors"
	"time"
)

// Renew issues a new certificate for this node if the built-in CA has signed the current one, and that has less than
// half of its validity left or is not valid yet. It returns the expiry time of the certificate that is then in place.
func (d Directory) Renew(id Identity, now time.Time) (renewed bool, expires time.Time, err error) {
	leaf, signer, err := d.ownCertificate()
	if err != nil {
		return false, time.Time{}, err
	}
	fresh := !now.Before(leaf.NotBefore) && leaf.NotAfter.Sub(now) > nodeValidity/2
	if signer == nil || fresh {
		return false, leaf.NotAfter, nil
	}
	if signed := leaf.NotAfter.Add(-nodeValidity); now.Before(signed) {
		now = signed // this clock may be the wrong one, so the new certificate must not expire sooner
	}
	der, err := signer.Sign(leaf.PublicKey, id, now)
	if err != nil {
		return false, leaf.NotAfter, err
	}
	return true, now.Add(nodeValidity), d.write(nodeCertName, certType, der)
}

// AwaitsRenewal reports whether this node's certificate is not valid at now, and Renew would replace it.
func (d Directory) AwaitsRenewal(now time.Time) bool {
	leaf, signer, err := d.ownCertificate()
	return err == nil && signer != nil && (now.Before(leaf.NotBefore) || now.After(leaf.NotAfter))
}

// ownCertificate reads this node's certificate. signer is the built-in CA if that has signed it, and otherwise nil.
func (d Directory) ownCertificate() (leaf *x509.Certificate, signer *CA, err error) {
	pair, err := keyPair(d.path(nodeCertName), d.path(nodeKeyName))
	if err != nil {
		return nil, nil, err
	}
	if leaf, err = x509.ParseCertificate(pair.Certificate[0]); err != nil {
		return nil, nil, err
	}
	signer, err = d.CA()
	if errors.Is(err, ErrNoCAKey) || (err == nil && leaf.CheckSignatureFrom(signer.cert) != nil) {
		return leaf, nil, nil
	}
	return leaf, signer, err
}

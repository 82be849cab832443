package certs

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"slices"
	"time"
)

// CAs are the certificates of a file of trusted CAs.
type CAs []*x509.Certificate

// ParseCAs returns the certificates in a PEM text. It skips those that it cannot parse, which a system's bundle may
// have.
func ParseCAs(text []byte) CAs { return parseAll(certificates(text)) }

func parseAll(ders [][]byte) (all []*x509.Certificate) {
	for _, der := range ders {
		if c, err := x509.ParseCertificate(der); err == nil {
			all = append(all, c)
		}
	}
	return all
}

// NextToExpire returns the CA that expires first after now, or the last one if all have expired. It passes over a CA
// that has a later certificate with the same name and key. It returns nil if there are no CAs.
func (cas CAs) NextToExpire(now time.Time) (next *x509.Certificate) {
	sorted := slices.SortedFunc(slices.Values(cas), byExpiry)
	for i, ca := range sorted {
		next = ca
		renews := func(c *x509.Certificate) bool {
			return bytes.Equal(c.RawSubject, ca.RawSubject) && keyOf(c) == keyOf(ca)
		}
		if ca.NotAfter.After(now) && !slices.ContainsFunc(sorted[i+1:], renews) {
			break
		}
	}
	return next
}

// LastToExpire returns the CA that expires last, or nil if there are no CAs.
func (cas CAs) LastToExpire() *x509.Certificate {
	if len(cas) == 0 {
		return nil
	}
	return slices.MaxFunc(cas, byExpiry)
}

func byExpiry(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) }

// chainExpiry returns when a certificate expires, or one of the CAs above it if that is sooner. It looks for those in
// the pair's chain and in roots. Of several certificates of one CA, the latest counts.
func chainExpiry(pair *tls.Certificate, roots CAs) time.Time {
	known := append(parseAll(pair.Certificate), roots...)
	c := known[0] // loading the pair has parsed it
	end := c.NotAfter
	for range known { // this bounds a circle of CAs that have signed each other
		issuers := slices.DeleteFunc(slices.Clone(known), func(ca *x509.Certificate) bool {
			return !bytes.Equal(ca.RawSubject, c.RawIssuer) || c.CheckSignatureFrom(ca) != nil
		})
		if len(issuers) == 0 || slices.Contains(issuers, c) {
			break
		}
		c = slices.MaxFunc(issuers, byExpiry)
		if c.NotAfter.Before(end) {
			end = c.NotAfter
		}
	}
	return end
}

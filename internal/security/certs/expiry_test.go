package certs

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"testing"
	"time"
)

func startOf(year int) time.Time { return time.Date(year, 1, 1, 0, 0, 0, 0, time.UTC) }

// validUntil returns a certificate. The same name always has the same key.
func validUntil(t *testing.T, year int, name, issuer string) *x509.Certificate {
	keyFor := func(name string) ed25519.PrivateKey {
		seed := sha256.Sum256([]byte(name))
		return ed25519.NewKeyFromSeed(seed[:])
	}
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: name}, NotAfter: startOf(year), IsCA: true, BasicConstraintsValid: true,
	}
	parent := &x509.Certificate{Subject: pkix.Name{CommonName: issuer}}
	der, err := x509.CreateCertificate(rand.Reader, template, parent, keyFor(name).Public(), keyFor(issuer))
	if err != nil {
		t.Fatal(err)
	}
	return parseAll([][]byte{der})[0]
}

func TestCertificateEndsWithTheFirstCAAboveIt(t *testing.T) {
	leaf := validUntil(t, 2040, "leaf", "middle")
	middle := validUntil(t, 2035, "middle", "root")
	pair := &tls.Certificate{Certificate: [][]byte{leaf.Raw, middle.Raw}}
	for name, c := range map[string]struct {
		roots CAs
		want  int
	}{
		"an intermediate": {nil, 2035},
		"a root":          {CAs{validUntil(t, 2031, "root", "root")}, 2031},
		"an unrelated CA": {CAs{validUntil(t, 2031, "other", "other")}, 2035},
		"a renewed CA":    {CAs{validUntil(t, 2045, "middle", "root")}, 2040},
		"a circle":        {CAs{validUntil(t, 2033, "root", "middle")}, 2033},
	} {
		if got := chainExpiry(pair, c.roots); got.Year() != c.want {
			t.Errorf("%s: %v, want %d", name, got, c.want)
		}
	}
}

func TestNextCAToExpireIsNeitherRenewedNorLeftOver(t *testing.T) {
	cas := CAs{validUntil(t, 2040, "a", "a"), validUntil(t, 2031, "a", "a"), validUntil(t, 2035, "b", "b")}
	for now, want := range map[int]int{2030: 2035, 2036: 2040, 2041: 2040} {
		if got := cas.NextToExpire(startOf(now)).NotAfter; got.Year() != want {
			t.Errorf("in %d: %v, want %d", now, got, want)
		}
	}
}

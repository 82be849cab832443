package certs

import (
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"slices"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/testing/testkit"
)

func issuerOf(t *testing.T, created time.Time) *Issuer {
	cert, key, err := NewIssuer("CA", created)
	testkit.Must(t, err)
	issuer, err := ParseIssuer(cert, key)
	testkit.Must(t, err)
	return issuer
}

func firstIn(t *testing.T, text []byte) *x509.Certificate {
	c, err := x509.ParseCertificate(certificates(text)[0])
	testkit.Must(t, err)
	return c
}

// The demands are those of https://support.apple.com/103769, which also apply under a private CA.
func TestServerCertificatesMeetApplesDemands(t *testing.T) {
	hosts := []string{"mq.example.org"}
	issued, _, err := issuerOf(t, time.Now()).Issue("mq", hosts, time.Now())
	testkit.Must(t, err)
	selfSigned, _, err := SelfSigned(hosts, time.Now())
	testkit.Must(t, err)
	for _, c := range []*x509.Certificate{firstIn(t, issued), firstIn(t, selfSigned)} {
		exempt := c.NotBefore.Before(time.Date(2019, time.July, 1, 0, 0, 0, 0, time.UTC))
		for demand, met := range map[string]bool{
			"SHA-2, and no short RSA key":           c.SignatureAlgorithm == x509.ECDSAWithSHA256,
			"the host as an alternative name":       slices.Equal(c.DNSNames, hosts),
			"the usage serverAuth":                  slices.Contains(c.ExtKeyUsage, x509.ExtKeyUsageServerAuth),
			"825 days, or a start before July 2019": exempt || c.NotAfter.Sub(c.NotBefore) <= 825*24*time.Hour,
		} {
			if !met {
				t.Errorf("%s lacks %s", c.Subject, demand)
			}
		}
	}
}

func TestCertificateWithAStartDateOrBeyondItsCAIsReplaced(t *testing.T) {
	hosts := []string{"mq"}
	created := time.Now().AddDate(-3, 0, 0)
	issuer := issuerOf(t, created)
	dated := hostTemplate("mq", hosts, created)
	dated.NotBefore = created
	for _, template := range []*x509.Certificate{dated, hostTemplate("mq", hosts, time.Now())} {
		old, _, err := newPair(template, issuer)
		testkit.Must(t, err)
		if issuer.Issued(old, hosts) {
			t.Errorf("a certificate from %v to %v is kept", template.NotBefore, template.NotAfter)
		}
	}
	fresh, _, err := issuer.Issue("mq", hosts, time.Now())
	testkit.Must(t, err)
	if end := firstIn(t, fresh).NotAfter; !issuer.Issued(fresh, hosts) || !end.Equal(issuer.pair.Leaf.NotAfter) {
		t.Errorf("its replacement ends at %v; want it to end with its CA, and to be kept", end)
	}
}

func TestCertificateThatHelmRenderedIsKept(t *testing.T) {
	issuer := issuerOf(t, time.Now())
	template := hostTemplate("mq", nil, time.Now())
	template.NotBefore = time.Now()
	rsaKey := firstIn(t, []byte(textOf(t, "testdata/openssl.txt"))).PublicKey
	der, err := x509.CreateCertificate(rand.Reader, template, issuer.pair.Leaf, rsaKey, issuer.pair.PrivateKey)
	testkit.Must(t, err)
	if !issuer.Issued(pem.EncodeToMemory(&pem.Block{Type: certType, Bytes: der}), nil) {
		t.Error("it would be replaced")
	}
}

package certs

import (
	"crypto/rand"
	"crypto/x509"
	"path/filepath"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/testing/testkit"
)

func TestNodeStartsAfterTheClockThatCreatedItsCAIsCorrected(t *testing.T) {
	one := Identity{testCluster, 1}
	for name, wrong := range map[string]time.Time{"ahead": time.Now().AddDate(0, 0, 3), "in 1970": time.Unix(60, 0)} {
		t.Run(name, func(t *testing.T) {
			d := Directory(filepath.Join(t.TempDir(), "pki"))
			testkit.Must(t, d.Bootstrap(one, wrong))
			_, _, err := d.Renew(one, time.Now())
			testkit.Must(t, err)
			peersOf(t, d, one)
		})
	}
}

func TestPeersAcceptACertificateThatAClockAheadHasRenewed(t *testing.T) {
	one := Identity{testCluster, 1}
	d := bootstrapped(t, testCluster)
	if renewed, _, err := d.Renew(one, time.Now().AddDate(0, 7, 0)); !renewed || err != nil {
		t.Fatalf("renewed: %v, %v", renewed, err)
	}
	peersOf(t, d, one)
}

// Earlier releases took the start of the validity from the signer's clock.
func TestCertificateThatIsNotValidYetIsRenewed(t *testing.T) {
	one, now := Identity{testCluster, 1}, time.Now()
	d := bootstrapped(t, testCluster)
	leaf, signer, err := d.ownCertificate()
	testkit.Must(t, err)
	leaf.NotBefore, leaf.NotAfter = now.AddDate(0, 7, 0), now.AddDate(1, 7, 0)
	der, err := x509.CreateCertificate(rand.Reader, leaf, signer.cert, leaf.PublicKey, signer.key)
	testkit.Must(t, err)
	testkit.Must(t, d.write(nodeCertName, certType, der))
	if !d.AwaitsRenewal(now) {
		t.Error("the certificate does not await its renewal")
	}
	renewed, expires, err := d.Renew(one, now)
	if !renewed || err != nil || expires.Unix() != leaf.NotAfter.Unix() {
		t.Fatalf("renewed: %v, until %v, %v", renewed, expires, err)
	}
	peersOf(t, d, one)
}

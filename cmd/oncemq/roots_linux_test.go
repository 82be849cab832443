package main

import (
	"crypto/x509"
	"encoding/pem"
	"errors"
	"os"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/security/certs"
	"github.com/oncemq/oncemq/internal/testing/certstest"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// verifyPublicChain checks a recorded chain as a client with that file of CAs would have on the day of the recording.
// If the chain's root ever leaves the public list, record another.
func verifyPublicChain(t *testing.T, caFile string) error {
	t.Helper()
	config, err := certs.Client(caFile, "", "")
	testkit.Must(t, err)
	text, err := os.ReadFile("testdata/public-chain.pem")
	testkit.Must(t, err)
	block, rest := pem.Decode(text)
	leaf, err := x509.ParseCertificate(block.Bytes)
	testkit.Must(t, err)
	options := x509.VerifyOptions{
		Roots: config.RootCAs, Intermediates: x509.NewCertPool(),
		DNSName: "www.google.com", CurrentTime: time.Date(2023, time.February, 28, 0, 0, 0, 0, time.UTC),
	}
	options.Intermediates.AppendCertsFromPEM(rest)
	_, err = leaf.Verify(options)
	return err
}

func TestSystemWithoutRootsTrustsThePublicCAsUnlessOneIsNamed(t *testing.T) {
	// Go reads these at a process's first verification.
	t.Setenv("SSL_CERT_FILE", os.DevNull)
	t.Setenv("SSL_CERT_DIR", t.TempDir())
	testkit.Must(t, verifyPublicChain(t, ""))
	err := verifyPublicChain(t, certstest.New(t).File)
	if !errors.As(err, new(x509.UnknownAuthorityError)) {
		t.Errorf("with another CA: got %v, want an unknown authority", err)
	}
}

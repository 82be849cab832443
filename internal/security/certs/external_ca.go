package certs

import (
	"bytes"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"time"

	"github.com/oncemq/oncemq/internal/input"
)

// ExternalCAs holds the certificates of an operator's own CAs. They sign the nodes' certificates, and no node
// has their keys.
type ExternalCAs struct {
	text  []byte // only the certificates, in PEM
	certs []*x509.Certificate
}

// ReadExternalCAs reads a PEM file of certificates, each of which must be a CA that is valid at now. Errors
// wrap ErrFiles.
func ReadExternalCAs(file string, now time.Time) (*ExternalCAs, error) {
	text, err := input.ReadPEM(file)
	if err != nil {
		return nil, fmt.Errorf("%w: CA file: %w", ErrFiles, err)
	}
	a := &ExternalCAs{}
	for _, der := range certificates(text) {
		c, err := x509.ParseCertificate(der)
		switch {
		case err != nil:
			return nil, fmt.Errorf("%w: %s: %w", ErrFiles, file, err)
		case !c.IsCA || !c.BasicConstraintsValid:
			return nil, fmt.Errorf("%w: %s: the certificate of %q isn't a CA certificate (CA:TRUE)",
				ErrFiles, file, c.Subject)
		case now.Before(c.NotBefore) || now.After(c.NotAfter):
			return nil, fmt.Errorf("%w: %s: the CA %q is valid only from %s to %s",
				ErrFiles, file, c.Subject, c.NotBefore.Format(time.RFC3339), c.NotAfter.Format(time.RFC3339))
		}
		a.certs = append(a.certs, c)
		a.text = append(a.text, pem.EncodeToMemory(&pem.Block{Type: certType, Bytes: der})...)
	}
	if len(a.certs) == 0 {
		return nil, fmt.Errorf("%w: %s has no certificate in PEM form", ErrFiles, file)
	}
	return a, nil
}

// Fingerprint returns the fingerprint of the first CA.
func (a *ExternalCAs) Fingerprint() [32]byte { return Fingerprint(a.certs[0].Raw) }

// Has reports whether one of the CAs has the given fingerprint.
func (a *ExternalCAs) Has(fingerprint [32]byte) bool {
	for _, c := range a.certs {
		if Fingerprint(c.Raw) == fingerprint {
			return true
		}
	}
	return false
}

// BootstrapExternal is like Bootstrap, for a cluster with external CAs. It removes the files of an earlier
// attempt with a built-in CA. It then writes a key, a signing request (node.csr) and, last, the trusted CAs.
// Errors wrap ErrFiles or come from the disk.
func (d Directory) BootstrapExternal(a *ExternalCAs, id Identity) error {
	for _, name := range []string{caCertName, caKeyName, nodeCertName} {
		if err := os.Remove(d.path(name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	if err := d.Request(id); err != nil {
		return err
	}
	return d.Trust(a)
}

// Trust replaces ca.crt.
func (d Directory) Trust(a *ExternalCAs) error { return WriteFile(d.path(caCertName), a.text) }

// RequestPath returns the path of the file that Request writes.
func (d Directory) RequestPath() string { return d.path(nodeRequestName) }

// Request writes node.csr, a signing request (PKCS #10) with the node's identity, for server and client
// authentication. It generates the node's key if there is none. The file is not secret, and the node itself
// does not need it.
func (d Directory) Request(id Identity) error {
	key, err := d.Key()
	if err != nil {
		return err
	}
	// server, client
	usages, err := asn1.Marshal([]asn1.ObjectIdentifier{{1, 3, 6, 1, 5, 5, 7, 3, 1}, {1, 3, 6, 1, 5, 5, 7, 3, 2}})
	if err != nil {
		return err
	}
	der, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{
		Subject: pkix.Name{CommonName: fmt.Sprintf("OncemQ node %d", id.Node)}, URIs: []*url.URL{id.uri()},
		ExtraExtensions: []pkix.Extension{{Id: asn1.ObjectIdentifier{2, 5, 29, 37}, Value: usages}},
	}, key)
	if err != nil {
		return err
	}
	return d.write(nodeRequestName, "CERTIFICATE REQUEST", der)
}

// Certify validates and installs a certificate from an external CA, and returns its expiry time. cert is a PEM
// file with the chain, and key is the file of its key, or empty for the node's existing key. The certificate
// must be for id, allow server and client authentication, and be signed by a CA that the directory trusts.
//
// If it is not, nothing changes. The error wraps ErrFiles, and also ErrIdentity if the certificate is for
// another node.
func (d Directory) Certify(cert, key string, id Identity) (expires time.Time, err error) {
	from := key
	if key == "" {
		from = d.path(nodeKeyName)
	}
	pair, err := keyPair(cert, from)
	if err != nil {
		return time.Time{}, err
	}
	roots, err := pool(d.path(caCertName))
	if err != nil {
		return time.Time{}, err
	}
	if _, err := verifyOwn(&pair, cert, roots, id); err != nil {
		return time.Time{}, err
	}
	if key != "" {
		text, err := input.ReadPEM(key)
		if err != nil {
			return time.Time{}, fmt.Errorf("%w: %w", ErrFiles, err)
		}
		if err := WriteFile(d.path(nodeKeyName), text); err != nil {
			return time.Time{}, err
		}
	}
	var chain bytes.Buffer
	for _, der := range pair.Certificate {
		if err := pem.Encode(&chain, &pem.Block{Type: certType, Bytes: der}); err != nil {
			return time.Time{}, err
		}
	}
	return chainExpiry(&pair, nil), WriteFile(d.path(nodeCertName), chain.Bytes())
}

// verifyOwn checks this node's own certificate against the trusted CAs, for both server and client
// authentication, and returns the root CA. file is used only in errors. They wrap ErrFiles, and also
// ErrIdentity if the certificate is not for id.
func verifyOwn(pair *tls.Certificate, file string, roots *x509.CertPool, id Identity) (*x509.Certificate, error) {
	var chain []*x509.Certificate
	for _, der := range pair.Certificate {
		c, err := x509.ParseCertificate(der)
		if err != nil {
			return nil, fmt.Errorf("%w: %s: %w", ErrFiles, file, err)
		}
		chain = append(chain, c)
	}
	var ca *x509.Certificate
	for _, usage := range []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth, x509.ExtKeyUsageServerAuth} {
		got, signer, err := verify(chain, roots, usage)
		if err != nil {
			return nil, fmt.Errorf("%w: %s: %w; it must be signed by a CA in %s, with the URI name %s, "+
				"for server and client authentication", ErrFiles, file, err, caCertName, id)
		}
		if got != id {
			return nil, fmt.Errorf("%w: %s is for %s, but this is %s: %w", ErrFiles, file, got, id, ErrIdentity)
		}
		ca = signer
	}
	return ca, nil
}

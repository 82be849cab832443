// Package certstest writes CAs and certificates to files for tests. It must not be used elsewhere, because it
// does not protect the keys.
package certstest

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"math/big"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// CA signs certificates.
type CA struct {
	// File is the path of the CA's own certificate.
	File string
	// Lifetime is the time until a certificate from Issue expires. It may be negative, down to an hour.
	Lifetime time.Duration

	t     testing.TB
	dir   string
	cert  *x509.Certificate
	key   *ecdsa.PrivateKey
	lists int64 // the number of its last revocation list
}

// New creates a CA whose files are removed when the test ends.
func New(t testing.TB) *CA {
	t.Helper()
	a := &CA{t: t, dir: t.TempDir(), key: newKey(t), Lifetime: 12 * time.Hour}
	a.cert = &x509.Certificate{
		SerialNumber: serial(t), Subject: pkix.Name{CommonName: "test CA"}, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(24 * time.Hour),
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
	}
	der, err := x509.CreateCertificate(rand.Reader, a.cert, a.cert, &a.key.PublicKey, a.key)
	if err != nil {
		t.Fatal(err)
	}
	if a.cert, err = x509.ParseCertificate(der); err != nil {
		t.Fatal(err)
	}
	a.File = filepath.Join(a.dir, "ca.pem")
	write(t, a.File, "CERTIFICATE", der)
	return a
}

// Issue writes a certificate and its key, for both server and client authentication. Each name is an IP
// address, a URI, an e-mail address, or otherwise a DNS name. Earlier files with the same name are overwritten.
func (a *CA) Issue(file string, names ...string) (cert, key string) {
	a.t.Helper()
	k := newKey(a.t)
	c := &x509.Certificate{
		SerialNumber: serial(a.t), NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(a.Lifetime),
		Subject: pkix.Name{CommonName: "not a name"}, KeyUsage: x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	for _, name := range names {
		if ip := net.ParseIP(name); ip != nil {
			c.IPAddresses = append(c.IPAddresses, ip)
		} else if u, err := url.Parse(name); err == nil && u.Scheme != "" {
			c.URIs = append(c.URIs, u)
		} else if strings.Contains(name, "@") {
			c.EmailAddresses = append(c.EmailAddresses, name)
		} else {
			c.DNSNames = append(c.DNSNames, name)
		}
	}
	der, err := x509.CreateCertificate(rand.Reader, c, a.cert, &k.PublicKey, a.key)
	if err != nil {
		a.t.Fatal(err)
	}
	secret, err := x509.MarshalPKCS8PrivateKey(k)
	if err != nil {
		a.t.Fatal(err)
	}
	cert, key = filepath.Join(a.dir, file+".pem"), filepath.Join(a.dir, file+".key")
	write(a.t, cert, "CERTIFICATE", der)
	write(a.t, key, "PRIVATE KEY", secret)
	return cert, key
}

// Sign writes a certificate for the signing request (PEM, PKCS #10) in the file request, with its URI names.
// The default usages are server and client authentication.
func (a *CA) Sign(file, request string, usages ...x509.ExtKeyUsage) (cert string) {
	a.t.Helper()
	text, err := os.ReadFile(request)
	if err != nil {
		a.t.Fatal(err)
	}
	block, _ := pem.Decode(text)
	if block == nil {
		a.t.Fatalf("%s isn't in PEM form", request)
		return ""
	}
	r, err := x509.ParseCertificateRequest(block.Bytes)
	if err == nil {
		err = r.CheckSignature()
	}
	if err != nil {
		a.t.Fatal(err)
	}
	if len(usages) == 0 {
		usages = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}
	}
	c := &x509.Certificate{
		SerialNumber: serial(a.t), NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(12 * time.Hour), Subject: r.Subject, URIs: r.URIs,
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: usages,
	}
	der, err := x509.CreateCertificate(rand.Reader, c, a.cert, r.PublicKey, a.key)
	if err != nil {
		a.t.Fatal(err)
	}
	cert = filepath.Join(a.dir, file+".pem")
	write(a.t, cert, "CERTIFICATE", der)
	return cert
}

// Revoke replaces the CA's revocation list by one of the given certificate files, and returns its path. The list is
// due to be updated in an hour.
func (a *CA) Revoke(certs ...string) (crl string) {
	a.t.Helper()
	a.lists++
	now := time.Now()
	list := &x509.RevocationList{Number: big.NewInt(a.lists), ThisUpdate: now, NextUpdate: now.Add(time.Hour)}
	for _, file := range certs {
		list.RevokedCertificateEntries = append(list.RevokedCertificateEntries,
			x509.RevocationListEntry{SerialNumber: a.Chain(file)[0].SerialNumber, RevocationTime: time.Now()})
	}
	der, err := x509.CreateRevocationList(rand.Reader, list, a.cert, a.key)
	if err != nil {
		a.t.Fatal(err)
	}
	crl = filepath.Join(a.dir, "crl.pem")
	write(a.t, crl+".new", "X509 CRL", der)
	if err := os.Rename(crl+".new", crl); err != nil {
		a.t.Fatal(err)
	}
	return crl
}

// Chain returns the certificate in a file that the CA has written, and then the CA's own.
func (a *CA) Chain(file string) []*x509.Certificate {
	a.t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		a.t.Fatal(err)
	}
	block, _ := pem.Decode(text)
	cert, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		a.t.Fatal(err)
	}
	return []*x509.Certificate{cert, a.cert}
}

func newKey(t testing.TB) *ecdsa.PrivateKey {
	t.Helper()
	k, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	return k
}

func serial(t testing.TB) *big.Int {
	t.Helper()
	n, err := rand.Int(rand.Reader, big.NewInt(1<<62))
	if err != nil {
		t.Fatal(err)
	}
	return n
}

func write(t testing.TB, file, kind string, der []byte) {
	t.Helper()
	if err := os.WriteFile(file, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}), 0o600); err != nil {
		t.Fatal(err)
	}
}

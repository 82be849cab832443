package certs

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"

	"github.com/oncemq/oncemq/internal/input"
)

// ErrFiles is wrapped by errors about certificate and key files.
var ErrFiles = errors.New("oncemq: TLS files")

// base returns the starting point of every tls.Config in the project. A test checks that no other code creates
// one.
func base() *tls.Config {
	return &tls.Config{MinVersion: tls.VersionTLS13}
}

// Client returns a client's configuration. ca is a file of trusted CAs, or empty for the system's. cert and key
// are the client's own certificate and key, or both empty. Errors wrap ErrFiles.
func Client(ca, cert, key string) (*tls.Config, error) {
	c := base()
	var err error
	if ca != "" {
		if c.RootCAs, err = pool(ca); err != nil {
			return nil, err
		}
	}
	if cert != "" || key != "" {
		pair, err := keyPair(cert, key)
		if err != nil {
			return nil, err
		}
		c.Certificates = []tls.Certificate{pair}
	}
	return c, nil
}

// Outbound returns the configuration for a directory or an identity provider, many of which lack TLS 1.3. ca is as for
// Client.
func Outbound(ca string) (*tls.Config, error) {
	c, _, err := OutboundWithCAs(ca)
	return c, err
}

// OutboundWithCAs is like Outbound, but also returns the certificates in ca.
func OutboundWithCAs(ca string) (c *tls.Config, cas CAs, err error) {
	c = base()
	allowTLS12(c)
	if ca == "" {
		return c, nil, nil
	}
	if cas, err = readCAs(ca); err != nil {
		return nil, nil, err
	}
	c.RootCAs = poolOf(cas)
	return c, cas, nil
}

// allowTLS12 adds TLS 1.2, with only the cipher suites that have forward secrecy and authenticated encryption.
func allowTLS12(c *tls.Config) {
	c.MinVersion = tls.VersionTLS12
	c.CipherSuites = []uint16{
		tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256, tls.TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,
		tls.TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384, tls.TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384,
		tls.TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256, tls.TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256,
	}
}

// Strict returns a copy of c that requires TLS 1.3.
func Strict(c *tls.Config) *tls.Config {
	c = c.Clone()
	c.MinVersion = max(c.MinVersion, base().MinVersion)
	c.MaxVersion = 0
	return c
}

// Names returns the subject alternative names of a verified peer certificate, unchanged: its DNS names, e-mail
// addresses and URIs. It ignores the common name, and returns nil if no certificate was verified.
func Names(st tls.ConnectionState) []string {
	if len(st.VerifiedChains) == 0 || len(st.PeerCertificates) == 0 {
		return nil
	}
	cert := st.PeerCertificates[0]
	names := append([]string(nil), cert.DNSNames...)
	names = append(names, cert.EmailAddresses...)
	for _, u := range cert.URIs {
		names = append(names, u.String())
	}
	return names
}

// Binding returns the 32 bytes that only the two ends of a TLS connection can derive (tls-exporter, RFC 9266),
// or nil if the connection cannot export them.
func Binding(st tls.ConnectionState) []byte {
	b, err := st.ExportKeyingMaterial("EXPORTER-Channel-Binding", nil, 32)
	if err != nil {
		return nil
	}
	return b
}

func keyPair(cert, key string) (tls.Certificate, error) {
	if cert == "" || key == "" {
		return tls.Certificate{}, fmt.Errorf(
			"%w: a certificate and its key must be given together; got certificate %q and key %q", ErrFiles, cert, key)
	}
	certText, err := input.ReadPEM(cert)
	keyText, err2 := input.ReadPEM(key)
	var pair tls.Certificate
	if err = cmp.Or(err, err2); err == nil {
		pair, err = tls.X509KeyPair(certText, keyText)
	}
	if err != nil {
		return tls.Certificate{}, fmt.Errorf("%w: certificate %s with key %s: %w", ErrFiles, cert, key, err)
	}
	return pair, nil
}

func pool(file string) (*x509.CertPool, error) {
	cas, err := readCAs(file)
	return poolOf(cas), err
}

func poolOf(cas []*x509.Certificate) *x509.CertPool {
	p := x509.NewCertPool()
	for _, ca := range cas {
		p.AddCert(ca)
	}
	return p
}

func readCAs(file string) (cas []*x509.Certificate, err error) {
	text, err := input.ReadPEM(file)
	if err != nil {
		return nil, fmt.Errorf("%w: CA file: %w", ErrFiles, err)
	}
	cas = ParseCAs(text)
	if len(cas) == 0 {
		return nil, fmt.Errorf("%w: CA file %s has %w", ErrFiles, file, errNoCA)
	}
	return cas, nil
}

var errNoCA = errors.New("no certificate in PEM form")

package certs

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/hex"
	"fmt"
	"math/big"
	"net/url"
	"strings"
	"time"
)

const (
	// nodeValidity is how long after its signing a node's certificate expires. A node renews its certificate after half
	// of that time.
	nodeValidity = 365 * 24 * time.Hour
	// proofValidity is the same for a certificate that only proves possession of a key.
	proofValidity = 24 * time.Hour
)

// Every certificate that this package signs is valid from sinceAlways, and the built-in CA until forever (RFC 5280,
// section 4.1.2.5). Times from the signer's clock would outlast the correction of that clock, and would be refused by
// a node whose clock is behind.
var (
	sinceAlways = time.Unix(0, 0)
	forever     = time.Date(9999, time.December, 31, 23, 59, 59, 0, time.UTC)
)

// CA is a cluster's built-in certificate authority, which signs the certificates of its nodes. Every member has
// its key, so that any of them can admit a new node. It is safe for concurrent use.
type CA struct {
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
}

// NewCA creates the CA of a new cluster.
func NewCA(cluster [16]byte) (*CA, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	cert := &x509.Certificate{
		SerialNumber: serial(), Subject: pkix.Name{CommonName: caNamePrefix + hex.EncodeToString(cluster[:])},
		NotBefore: sinceAlways, NotAfter: forever,
		IsCA: true, BasicConstraintsValid: true, MaxPathLenZero: true, KeyUsage: x509.KeyUsageCertSign,
	}
	der, err := x509.CreateCertificate(rand.Reader, cert, cert, &key.PublicKey, key)
	if err != nil {
		return nil, err
	}
	return parseCA(der, key)
}

// ParseCA parses a CA's certificate (DER) and key (PKCS #8). Errors wrap ErrFiles.
func ParseCA(cert, key []byte) (*CA, error) {
	k, err := parseKey(key)
	if err != nil {
		return nil, err
	}
	return parseCA(cert, k)
}

func parseCA(der []byte, key *ecdsa.PrivateKey) (*CA, error) {
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		return nil, fmt.Errorf("%w: the CA certificate: %w", ErrFiles, err)
	}
	if public, ok := cert.PublicKey.(*ecdsa.PublicKey); !ok || !public.Equal(key.Public()) || !cert.IsCA {
		return nil, fmt.Errorf("%w: the CA certificate and its key don't match", ErrFiles)
	}
	return &CA{cert, key}, nil
}

// parseKey parses a key in PKCS #8. It accepts only ECDSA keys, the only kind that this package generates.
func parseKey(der []byte) (*ecdsa.PrivateKey, error) {
	k, err := x509.ParsePKCS8PrivateKey(der)
	if err != nil {
		return nil, fmt.Errorf("%w: a key: %w", ErrFiles, err)
	}
	key, ok := k.(*ecdsa.PrivateKey)
	if !ok {
		return nil, fmt.Errorf("%w: a key of type %T instead of ECDSA", ErrFiles, k)
	}
	return key, nil
}

// Certificate returns the CA's certificate in DER.
func (a *CA) Certificate() []byte { return a.cert.Raw }

// caNamePrefix precedes the cluster ID in the common name of a built-in CA.
const caNamePrefix = "OncemQ cluster "

// Founder returns the ID of the cluster for which NewCA has created the CA, in hex, or "" if it has another origin.
func (a *CA) Founder() string {
	if id, found := strings.CutPrefix(a.cert.Subject.CommonName, caNamePrefix); found {
		return id
	}
	return ""
}

// Key returns the CA's secret key in PKCS #8.
func (a *CA) Key() []byte { return marshalKey(a.key) }

// marshalKey encodes a key in PKCS #8.
func marshalKey(key *ecdsa.PrivateKey) []byte {
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		panic(err) // cannot happen for an ECDSA key on a known curve
	}
	return der
}

// Sign issues a node's certificate (DER) for the given public key. It is valid for both server and client
// authentication.
func (a *CA) Sign(public crypto.PublicKey, id Identity, now time.Time) ([]byte, error) {
	if k, ok := public.(*ecdsa.PublicKey); !ok || k.Curve != elliptic.P256() {
		return nil, fmt.Errorf("%w: a node's key has to be ECDSA P-256", ErrFiles)
	}
	cert := &x509.Certificate{
		SerialNumber: serial(), Subject: pkix.Name{CommonName: fmt.Sprintf("OncemQ node %d", id.Node)},
		NotBefore: sinceAlways, NotAfter: now.Add(nodeValidity), URIs: []*url.URL{id.uri()},
		KeyUsage:              x509.KeyUsageDigitalSignature,
		BasicConstraintsValid: true,
		ExtKeyUsage:           []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	return x509.CreateCertificate(rand.Reader, cert, a.cert, public, a.key)
}

// Fingerprint returns the SHA-256 of a certificate in DER.
func Fingerprint(der []byte) [32]byte { return sha256.Sum256(der) }

// KeyFingerprint returns the SHA-256 of the public key (SubjectPublicKeyInfo in DER) that the peer of a
// connection has proved to own. It returns zeros if the peer sent no certificate.
func KeyFingerprint(st tls.ConnectionState) (sum [32]byte) {
	if len(st.PeerCertificates) == 0 {
		return sum
	}
	return sha256.Sum256(st.PeerCertificates[0].RawSubjectPublicKeyInfo)
}

// selfSigned returns a certificate that only proves possession of key.
func selfSigned(key *ecdsa.PrivateKey, now time.Time) (tls.Certificate, error) {
	cert := &x509.Certificate{
		SerialNumber: serial(), Subject: pkix.Name{CommonName: "OncemQ node that joins"},
		NotBefore: sinceAlways, NotAfter: now.Add(proofValidity),
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	}
	der, err := x509.CreateCertificate(rand.Reader, cert, cert, &key.PublicKey, key)
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}, err
}

// serial returns a random serial number.
func serial() *big.Int {
	var b [16]byte
	_, _ = rand.Read(b[:]) // never fails
	b[0] &= 0x7f
	return new(big.Int).SetBytes(b[:])
}

package certs

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"time"
)

// Names in a node's directory of certificates.
const (
	caCertName   = "ca.crt"   // the CAs that sign nodes' certificates; several during a rotation
	caKeyName    = "ca.key"   // the key of the built-in CA; absent with an external CA
	nodeCertName = "node.crt" // this node's certificate and its chain
	nodeKeyName  = "node.key" // its key

	nodeRequestName = "node.csr" // a signing request for an external CA; no node reads it
)

// ErrNoCAKey means that the directory has no key with which to sign certificates.
var ErrNoCAKey = errors.New("oncemq: this node doesn't have the key of the cluster's CA")

// Directory is the path of a node's PEM files for connections between nodes: ca.crt, ca.key, node.crt and
// node.key. Only their owner can read them, and each is replaced atomically and durably.
type Directory string

func (d Directory) path(name string) string { return filepath.Join(string(d), name) }

// Exists reports whether the directory has a CA certificate, which means that the nodes use TLS between each
// other.
func (d Directory) Exists() bool {
	_, err := os.Stat(d.path(caCertName))
	return err == nil
}

// Bootstrap creates the files of a cluster's first node: a CA, a key and a certificate. It keeps an existing CA
// and key, so it can be repeated after a crash. Errors wrap ErrFiles or come from the disk.
func (d Directory) Bootstrap(id Identity, now time.Time) error {
	key, err := d.Key()
	if err != nil {
		return err
	}
	a, err := d.CA()
	if errors.Is(err, ErrNoCAKey) {
		a, err = NewCA(id.Cluster)
	}
	if err != nil {
		return err
	}
	der, err := a.Sign(&key.PublicKey, id, now)
	if err != nil {
		return err
	}
	return d.Install(a.Certificate(), a.Key(), der)
}

// Key returns the node's key, and generates it on the first call.
func (d Directory) Key() (*ecdsa.PrivateKey, error) {
	text, err := os.ReadFile(d.path(nodeKeyName))
	if errors.Is(err, fs.ErrNotExist) {
		key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
		if err != nil {
			return nil, err
		}
		return key, d.write(nodeKeyName, keyType, marshalKey(key))
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrFiles, err)
	}
	block, _ := pem.Decode(text)
	if block == nil {
		return nil, fmt.Errorf("%w: %s isn't in PEM form", ErrFiles, d.path(nodeKeyName))
	}
	return parseKey(block.Bytes)
}

// CA returns the cluster's built-in CA, or ErrNoCAKey if the directory does not have its key.
func (d Directory) CA() (*CA, error) {
	key, err := os.ReadFile(d.path(caKeyName))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, ErrNoCAKey
	}
	cert, err2 := os.ReadFile(d.path(caCertName))
	if errors.Is(err2, fs.ErrNotExist) && err == nil {
		return nil, ErrNoCAKey // a crash came between the two writes, so the key is not in use yet
	}
	if err = errors.Join(err, err2); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrFiles, err)
	}
	block, _ := pem.Decode(key)
	if block == nil {
		return nil, fmt.Errorf("%w: %s isn't in PEM form", ErrFiles, d.path(caKeyName))
	}
	k, err := parseKey(block.Bytes)
	if err != nil {
		return nil, err
	}
	var errs error
	for _, der := range certificates(cert) {
		a, err := parseCA(der, k)
		if err == nil {
			return a, nil
		}
		errs = errors.Join(errs, err)
	}
	return nil, errors.Join(fmt.Errorf("%w: no certificate in %s matches the key %s",
		ErrFiles, d.path(caCertName), caKeyName), errs)
}

// Install writes the CA's certificate (DER) and key (PKCS #8), and this node's certificate (DER) for its
// existing key. It skips caKey or cert if they are nil, as with an external CA. It writes ca.crt last, which
// completes the directory.
func (d Directory) Install(ca, caKey, cert []byte) error {
	if caKey != nil {
		if err := d.write(caKeyName, keyType, caKey); err != nil {
			return err
		}
	}
	if cert != nil {
		if err := d.write(nodeCertName, certType, cert); err != nil {
			return err
		}
	}
	return d.write(caCertName, certType, ca)
}

// Validate checks the arguments for Install. cert must be signed by ca, and be for id and this node's key.
// caKey must be the CA's key, or nil. Errors wrap ErrFiles.
func (d Directory) Validate(ca, caKey, cert []byte, id Identity) error {
	own, err := d.Key()
	if err != nil {
		return err
	}
	if caKey != nil {
		if _, err := ParseCA(ca, caKey); err != nil {
			return err
		}
	}
	root, err := x509.ParseCertificate(ca)
	leaf, err2 := x509.ParseCertificate(cert)
	if err = errors.Join(err, err2); err != nil {
		return fmt.Errorf("%w: %w", ErrFiles, err)
	}
	roots := x509.NewCertPool()
	roots.AddCert(root)
	got, _, err := verify([]*x509.Certificate{leaf}, roots, x509.ExtKeyUsageServerAuth)
	switch {
	case err != nil:
		return fmt.Errorf("%w: %w", ErrFiles, err)
	case got != id || !own.PublicKey.Equal(leaf.PublicKey):
		return fmt.Errorf("%w: the certificate is for %s instead of %s, or for another key", ErrFiles, got, id)
	}
	return nil
}

// keys loads the certificate of node id, and the CAs that it trusts.
func (d Directory) keys(id Identity) (*nodeKeys, error) {
	k := &nodeKeys{roots: x509.NewCertPool()}
	if _, err := os.Stat(d.path(nodeCertName)); errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%w: %s is missing: have a certificate with the URI name %s signed (%s is the "+
			"signing request), and install it with \"oncemq cluster certify\"",
			ErrFiles, d.path(nodeCertName), id, d.path(nodeRequestName))
	}
	var err error
	if k.pair, err = keyPair(d.path(nodeCertName), d.path(nodeKeyName)); err != nil {
		return nil, err
	}
	cas, err := readCAs(d.path(caCertName))
	if err != nil {
		return nil, err
	}
	k.roots = poolOf(cas)
	k.expires = chainExpiry(&k.pair, cas)
	ca, err := verifyOwn(&k.pair, d.path(nodeCertName), k.roots, id)
	if err != nil {
		return nil, err
	}
	k.ca = ca.Raw
	k.joining = tls.Certificate{Certificate: append(slices.Clone(k.pair.Certificate), ca.Raw), PrivateKey: k.pair.PrivateKey}
	return k, nil
}

const (
	keyType  = "PRIVATE KEY"
	certType = "CERTIFICATE"
)

// certificates returns the DER of each certificate in a PEM text.
func certificates(text []byte) (all [][]byte) {
	for {
		var block *pem.Block
		if block, text = pem.Decode(text); block == nil {
			return all
		}
		if block.Type == certType {
			all = append(all, block.Bytes)
		}
	}
}

// write replaces a file with one PEM block.
func (d Directory) write(name, kind string, der []byte) error {
	if err := os.MkdirAll(string(d), 0o700); err != nil {
		return err
	}
	return WriteFile(d.path(name), pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}))
}

// WriteFile atomically and durably replaces a file that only its owner can read. It writes and syncs a
// temporary file, renames it, and syncs the directory.
func WriteFile(path string, text []byte) error {
	temp := path + ".tmp"
	f, err := os.OpenFile(temp, os.O_CREATE|os.O_WRONLY|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(text)
	if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
		return err
	}
	if err := os.Rename(temp, path); err != nil {
		return err
	}
	return SyncDir(filepath.Dir(path))
}

// SyncDir makes the renames and removals in a directory durable.
func SyncDir(path string) error {
	if runtime.GOOS == "windows" {
		return nil // it refuses to sync a directory
	}
	dir, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}

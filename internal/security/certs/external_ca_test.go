package certs

import (
	"crypto/x509"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/testing/certstest"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// bootstrappedExternal returns the directory of node 1 in a cluster with an external CA.
func bootstrappedExternal(t *testing.T, ca *certstest.CA) Directory {
	t.Helper()
	d := Directory(filepath.Join(t.TempDir(), "pki"))
	a, err := ReadExternalCAs(ca.File, time.Now())
	if err == nil {
		err = d.BootstrapExternal(a, Identity{testCluster, 1})
	}
	testkit.Must(t, err)
	return d
}

// Nodes whose requests an external CA has signed authenticate each other, and none of them can sign.
func TestNodesAuthenticateWithAnExternalCA(t *testing.T) {
	ca := certstest.New(t)
	one, two := Identity{testCluster, 1}, Identity{testCluster, 2}
	d1 := bootstrappedExternal(t, ca)
	d2 := Directory(filepath.Join(t.TempDir(), "pki"))
	a, err := ReadExternalCAs(ca.File, time.Now())
	testkit.Must(t, err)
	testkit.Must(t, errors.Join(d2.Request(two), d2.Trust(a)))
	if _, err := NewPeers(d1, one, slog.New(slog.DiscardHandler)); !errors.Is(err, ErrFiles) || !strings.Contains(err.Error(), "cluster certify") || !strings.Contains(err.Error(), one.String()) {
		t.Errorf("without a certificate: %v", err)
	}
	for id, d := range map[Identity]Directory{one: d1, two: d2} {
		expires, err := d.Certify(ca.Sign("node", d.RequestPath()), "", id)
		if err != nil || time.Until(expires) < time.Hour {
			t.Fatalf("%s: until %s, %v", id, expires, err)
		}
		if _, err := d.CA(); !errors.Is(err, ErrNoCAKey) {
			t.Errorf("%s can sign: %v", id, err)
		}
		for _, name := range []string{nodeKeyName, nodeCertName, caCertName} {
			if info, err := os.Stat(d.path(name)); err != nil || info.Mode().Perm() != 0o600 {
				t.Errorf("%s: %v, %v", name, info, err)
			}
		}
	}
	p1, p2 := peersOf(t, d1, one), peersOf(t, d2, two)
	for _, way := range [][2]*Peers{{p1, p2}, {p2, p1}} {
		srv, _, err := meet(t, way[0].Server(), way[1].Client(way[0].id.Node))
		testkit.Must(t, err)
		if node, err := way[0].Node(srv); err != nil || node != way[1].id.Node {
			t.Errorf("it is node %d, %v", node, err)
		}
	}
	if Fingerprint(p1.CACertificate()) != a.Fingerprint() || !a.Has(a.Fingerprint()) || a.Has([32]byte{1}) {
		t.Error("a token would name another CA")
	}
	// Replace the certificate and the key in one step.
	cert, key := ca.Issue("other", one.String())
	if _, err := d1.Certify(cert, key, one); err != nil {
		t.Fatal(err)
	}
	peersOf(t, d1, one)
}

// Certify refuses any certificate that the other nodes would refuse, and then changes nothing.
func TestCertifyRefuses(t *testing.T) {
	ca := certstest.New(t)
	one := Identity{testCluster, 1}
	d := bootstrappedExternal(t, ca)
	first := ca.Sign("first", d.RequestPath())
	if _, err := d.Certify(first, "", one); err != nil {
		t.Fatal(err)
	}
	before, err := os.ReadFile(d.path(nodeCertName))
	testkit.Must(t, err)
	strangeCert, strangeKey := certstest.New(t).Issue("strange", one.String())
	otherCert, otherKey := ca.Issue("other", Identity{testCluster, 2}.String())
	elseCert, elseKey := ca.Issue("else", Identity{[16]byte{9}, 1}.String())
	namelessCert, namelessKey := ca.Issue("nameless", "localhost")
	for name, c := range map[string]struct {
		cert, key, text string
		identity        bool
	}{
		"another CA":         {strangeCert, strangeKey, "must be signed by a CA in ca.crt", false},
		"another node":       {otherCert, otherKey, "/2, but this is " + one.String(), true},
		"another cluster":    {elseCert, elseKey, "this is " + one.String(), true},
		"no name":            {namelessCert, namelessKey, "has 0 names", true},
		"another key":        {otherCert, "", "private key does not match", false},
		"for servers alone":  {ca.Sign("server", d.RequestPath(), x509.ExtKeyUsageServerAuth), "", "for server and client", false},
		"for clients alone":  {ca.Sign("client", d.RequestPath(), x509.ExtKeyUsageClientAuth), "", "for server and client", false},
		"no file":            {"/nowhere/cert.pem", "", "/nowhere/cert.pem", false},
		"a key that is none": {first, first, first, false},
	} {
		_, err := d.Certify(c.cert, c.key, one)
		if !errors.Is(err, ErrFiles) || errors.Is(err, ErrIdentity) != c.identity || !strings.Contains(err.Error(), c.text) {
			t.Errorf("%s: %v", name, err)
		}
		if after, err := os.ReadFile(d.path(nodeCertName)); err != nil || string(after) != string(before) {
			t.Errorf("%s: the certificate is another, %v", name, err)
		}
		peersOf(t, d, one)
	}
}

// ReadExternalCAs accepts several CAs and leaves out keys. It explains what is wrong with any other file.
func TestExternalCAFilesAreValidated(t *testing.T) {
	ca, other := certstest.New(t), certstest.New(t)
	leaf, key := ca.Issue("leaf", "localhost")
	read := func(files ...string) (*ExternalCAs, error) {
		var text []byte
		for _, f := range files {
			b, err := os.ReadFile(f)
			testkit.Must(t, err)
			text = append(text, b...)
		}
		file := filepath.Join(t.TempDir(), "ca")
		testkit.Must(t, os.WriteFile(file, text, 0o600))
		return ReadExternalCAs(file, time.Now())
	}
	a, err := read(ca.File, key, other.File)
	if err != nil || len(a.certs) != 2 || strings.Contains(string(a.text), "PRIVATE") {
		t.Errorf("%+v, %v", a, err)
	}
	if _, err := read(leaf); !errors.Is(err, ErrFiles) || !strings.Contains(err.Error(), "isn't a CA certificate") {
		t.Errorf("not a CA: %v", err)
	}
	if _, err := read(key); !errors.Is(err, ErrFiles) || !strings.Contains(err.Error(), "no certificate") {
		t.Errorf("nothing: %v", err)
	}
	if _, err := ReadExternalCAs(ca.File, time.Now().Add(48*time.Hour)); !errors.Is(err,
		ErrFiles) || !strings.Contains(err.Error(), "valid only from") {
		t.Errorf("ended: %v", err)
	}
	if _, err := ReadExternalCAs("/nowhere", time.Now()); !errors.Is(err, ErrFiles) || !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("no file: %v", err)
	}
}

// BootstrapExternal removes the files of an earlier attempt with a built-in CA, above all its key.
func TestBootstrapExternalRemovesTheBuiltInCA(t *testing.T) {
	ca := certstest.New(t)
	d := bootstrapped(t, testCluster)
	a, err := ReadExternalCAs(ca.File, time.Now())
	if err == nil {
		err = d.BootstrapExternal(a, Identity{testCluster, 1})
	}
	testkit.Must(t, err)
	if _, err := d.CA(); !errors.Is(err, ErrNoCAKey) {
		t.Errorf("the key is still there: %v", err)
	}
	if _, err := os.Stat(d.path(nodeCertName)); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the certificate is still there: %v", err)
	}
}

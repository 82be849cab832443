package certs

import (
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/testing/testkit"
)

var testCluster = [16]byte{0xab, 1, 2, 3}

// bootstrapped returns the directory of node 1 of a new cluster.
func bootstrapped(t *testing.T, cluster [16]byte) Directory {
	t.Helper()
	d := Directory(filepath.Join(t.TempDir(), "pki"))
	testkit.Must(t, d.Bootstrap(Identity{cluster, 1}, time.Now()))
	return d
}

// signed returns the directory of another node, whose certificate the CA in first signed at now.
func signed(t *testing.T, first Directory, id Identity, now time.Time) Directory {
	t.Helper()
	d := Directory(filepath.Join(t.TempDir(), "pki"))
	key, err := d.Key()
	testkit.Must(t, err)
	a, err := first.CA()
	testkit.Must(t, err)
	der, err := a.Sign(&key.PublicKey, id, now)
	testkit.Must(t, err)
	testkit.Must(t, d.Install(a.Certificate(), a.Key(), der))
	return d
}

func peersOf(t *testing.T, d Directory, id Identity) *Peers {
	t.Helper()
	p, err := NewPeers(d, id, slog.New(slog.DiscardHandler))
	testkit.Must(t, err)
	return p
}

// meet performs a handshake, and returns the state of both sides and their errors.
func meet(t *testing.T, server, client *tls.Config) (srv, cl tls.ConnectionState, err error) {
	t.Helper()
	a, b := net.Pipe()
	defer a.Close()
	defer b.Close()
	s, c := tls.Server(a, server), tls.Client(b, client)
	failed := make(chan error, 1)
	go func() {
		err := s.HandshakeContext(t.Context())
		if err == nil {
			_, err = s.Write([]byte("x"))
		}
		a.Close()
		failed <- err
	}()
	err = c.HandshakeContext(t.Context())
	if err == nil {
		_, err = c.Read(make([]byte, 1)) // the client learns only now that its certificate was refused
	}
	b.Close()
	return s.ConnectionState(), c.ConnectionState(), errors.Join(err, <-failed)
}

// Nodes authenticate each other. Both ends refuse any certificate that is not the expected node's.
func TestPeersKnowEachOther(t *testing.T) {
	one, two := Identity{testCluster, 1}, Identity{testCluster, 2}
	d1 := bootstrapped(t, testCluster)
	p1 := peersOf(t, d1, one)
	p2 := peersOf(t, signed(t, d1, two, time.Now()), two)
	srv, _, err := meet(t, p1.Server(), p2.Client(1))
	if err != nil || srv.Version != tls.VersionTLS13 || srv.NegotiatedProtocol != PeerProtocol || p1.Joining(srv) {
		t.Fatalf("version %x, protocol %q, %v", srv.Version, srv.NegotiatedProtocol, err)
	}
	if node, err := p1.Node(srv); node != 2 || err != nil {
		t.Errorf("node %d, %v", node, err)
	}
	if _, _, err := meet(t, p1.Server(), p2.Client(3)); !errors.Is(err, ErrIdentity) {
		t.Errorf("node 1 was taken for node 3: %v", err)
	}
	// The same CA, but another cluster ID. That can happen if a restored cluster still has the old CA's key.
	elsewhere := Identity{[16]byte{7}, 2}
	foreign := peersOf(t, signed(t, d1, elsewhere, time.Now()), elsewhere)
	other := peersOf(t, bootstrapped(t, [16]byte{9}), Identity{[16]byte{9}, 1})
	none := p2.Client(1)
	none.Certificates = nil
	silent := p2.Client(1)
	silent.NextProtos = nil
	old := p2.Client(1)
	old.MinVersion, old.MaxVersion = tls.VersionTLS12, tls.VersionTLS12
	stale := p2.Client(1)
	stale.Certificates = []tls.Certificate{expired(t, d1, two)}
	for name, c := range map[string]*tls.Config{
		"another cluster's name": foreign.Client(1), "another CA": other.Client(1), "no certificate": none,
		"no protocol": silent,
		"TLS 1.2":     old, "an expired one": stale,
	} {
		if srv, _, err := meet(t, p1.Server(), c); err == nil {
			t.Errorf("%s was let in", name)
		} else if _, err := p1.Node(srv); err == nil && srv.HandshakeComplete && name != "another cluster's name" &&
			name != "another CA" {
			t.Errorf("%s is a node", name)
		}
	}
	for name, p := range map[string]*Peers{"another cluster's name": foreign, "another CA": other} {
		if _, _, err := meet(t, p.Server(), p1.Client(1)); err == nil {
			t.Errorf("%s was trusted", name)
		}
	}
	lapsed := p1.peerServer(p1.keys.value)
	lapsed.Certificates = []tls.Certificate{expired(t, d1, one)}
	if _, _, err := meet(t, lapsed, p2.Client(1)); err == nil {
		t.Error("an expired certificate was trusted")
	}
}

// expired returns an expired certificate.
func expired(t *testing.T, first Directory, id Identity) tls.Certificate {
	t.Helper()
	d := signed(t, first, id, time.Now().Add(-2*nodeValidity))
	pair, err := keyPair(d.path(nodeCertName), d.path(nodeKeyName))
	testkit.Must(t, err)
	return pair
}

func TestPeersRememberWhoseCertificateWasOutOfDate(t *testing.T) {
	first := bootstrapped(t, testCluster)
	one, two := peersOf(t, first, Identity{testCluster, 1}), Identity{testCluster, 2}
	valid := peersOf(t, signed(t, first, two, time.Now()), two)
	old := valid.peerServer(valid.keys.value)
	old.Certificates = []tls.Certificate{expired(t, first, two)}
	if _, _, err := meet(t, old, one.Client(2)); err == nil || !slices.Equal(one.OutOfDate(), []uint64{2}) {
		t.Errorf("with an expired certificate: %v, and nodes %v", err, one.OutOfDate())
	}
	if _, _, err := meet(t, valid.Server(), one.Client(2)); err != nil || len(one.OutOfDate()) > 0 {
		t.Errorf("with a valid certificate: %v, and nodes %v", err, one.OutOfDate())
	}
}

// The configurations between nodes require TLS 1.3, verify their peer, and never resume sessions.
func TestPeerConfigurationsAreStrict(t *testing.T) {
	p := peersOf(t, bootstrapped(t, testCluster), Identity{testCluster, 1})
	key, _ := Directory(t.TempDir()).Key()
	join, err := Join(Fingerprint(p.CACertificate()), key)
	testkit.Must(t, err)
	for name, c := range map[string]*tls.Config{
		"server": p.Server(), "peer": p.peerServer(p.keys.value), "client": p.Client(2),
		"join server": joinServer(p.keys.value), "join": join,
	} {
		if c.MinVersion != tls.VersionTLS13 || c.MaxVersion != 0 {
			t.Errorf("%s: versions %x to %x", name, c.MinVersion, c.MaxVersion)
		}
		if name == "peer" && c.ClientAuth != tls.RequireAndVerifyClientCert {
			t.Errorf("%s: %v", name, c.ClientAuth)
		}
		if c.InsecureSkipVerify && c.VerifyConnection == nil {
			t.Errorf("%s: nothing is verified", name)
		}
		if c.GetConfigForClient == nil && c.ClientAuth != tls.NoClientCert && !c.SessionTicketsDisabled {
			t.Errorf("%s: sessions can be resumed", name)
		}
	}
}

// A joining node trusts only the CA in its token, and is recognized by its key.
func TestJoiningNodeTrustsOnlyTheTokensCA(t *testing.T) {
	d := bootstrapped(t, testCluster)
	p := peersOf(t, d, Identity{testCluster, 1})
	key, err := Directory(t.TempDir()).Key()
	testkit.Must(t, err)
	c, err := Join(Fingerprint(p.CACertificate()), key)
	testkit.Must(t, err)
	srv, _, err := meet(t, p.Server(), c)
	if err != nil || !p.Joining(srv) {
		t.Fatalf("joining %v, %v", p.Joining(srv), err)
	}
	if _, err := p.Node(srv); err == nil {
		t.Error("a joining node is accepted as a member")
	}
	again, _, err := meet(t, p.Server(), c)
	if err != nil || KeyFingerprint(srv) != KeyFingerprint(again) || KeyFingerprint(srv) == [32]byte{} {
		t.Errorf("the key isn't recognised: %x, %x, %v", KeyFingerprint(srv), KeyFingerprint(again), err)
	}
	wrong, _ := Join([32]byte{1}, key)
	if _, _, err := meet(t, p.Server(), wrong); !errors.Is(err, ErrIdentity) {
		t.Errorf("another fingerprint: %v", err)
	}
	// A man in the middle has the CA's certificate, which is public, but not its key.
	fake := bootstrapped(t, testCluster)
	keys := *peersOf(t, fake, Identity{testCluster, 1}).keys.value
	keys.joining.Certificate = append(keys.joining.Certificate[:1:1], p.CACertificate())
	if _, _, err := meet(t, joinServer(&keys), c); err == nil {
		t.Error("a certificate of another CA was trusted")
	}
	none := c.Clone()
	none.Certificates = nil
	if _, _, err := meet(t, p.Server(), none); err == nil {
		t.Error("a join without a key")
	}
}

// A node uses a new certificate without a restart, unless that is for another node.
func TestPeersReloadChangedFiles(t *testing.T) {
	one := Identity{testCluster, 1}
	d := bootstrapped(t, testCluster)
	p := peersOf(t, d, one)
	now := time.Now()
	shown := func() string {
		now = now.Add(checkInterval)
		return string(p.keys.current(now).pair.Certificate[0])
	}
	first := shown()
	a, _ := d.CA()
	key, _ := d.Key()
	put := func(id Identity) {
		der, err := a.Sign(&key.PublicKey, id, time.Now())
		testkit.Must(t, err)
		testkit.Must(t, d.write(nodeCertName, certType, der))
	}
	put(Identity{testCluster, 2})
	if shown() != first {
		t.Error("another node's certificate is shown")
	}
	put(one)
	if shown() == first {
		t.Error("the new certificate isn't shown")
	}
}

func TestPeersDropARemovedCABesideABrokenKey(t *testing.T) {
	d := bootstrapped(t, testCluster)
	own := textOf(t, d.path(caCertName))
	want, err := pool(d.path(caCertName))
	testkit.Must(t, err)
	other := textOf(t, bootstrapped(t, testCluster).path(caCertName))
	testkit.Must(t, os.WriteFile(d.path(caCertName), []byte(own+other), 0o600))
	p := peersOf(t, d, Identity{testCluster, 1})
	testkit.Must(t, os.WriteFile(d.path(nodeKeyName), []byte("damaged"), 0o600))
	testkit.Must(t, os.WriteFile(d.path(caCertName), []byte(own), 0o600))
	if !p.roots(time.Now().Add(checkInterval)).Equal(want) {
		t.Error("the removed CA is still trusted")
	}
}

// A node renews its certificate after half of its validity, unless it lacks the CA's key.
func TestRenew(t *testing.T) {
	one := Identity{testCluster, 1}
	d := bootstrapped(t, testCluster)
	now := time.Now()
	if renewed, expires, err := d.Renew(one, now); renewed || err != nil ||
		expires.Before(now.Add(nodeValidity-time.Minute)) {
		t.Errorf("new: %v, %v, %v", renewed, expires, err)
	}
	d = signed(t, d, one, now.Add(-nodeValidity/2))
	renewed, expires, err := d.Renew(one, now)
	if !renewed || err != nil || expires.Before(now.Add(nodeValidity-time.Minute)) {
		t.Errorf("half over: %v, %v, %v", renewed, expires, err)
	}
	peersOf(t, d, one)
	testkit.Must(t, os.Remove(d.path(caKeyName)))
	if renewed, _, err := d.Renew(one, now.Add(nodeValidity)); renewed || err != nil {
		t.Errorf("without a key: %v, %v", renewed, err)
	}
}

// Bootstrap can be repeated whichever of its files a crash has left.
func TestBootstrapCanBeRepeatedAfterACrash(t *testing.T) {
	one := Identity{testCluster, 1}
	for missing := range 16 {
		d := bootstrapped(t, testCluster)
		for i, name := range []string{nodeKeyName, caKeyName, nodeCertName, caCertName} {
			if missing&(1<<i) != 0 {
				testkit.Must(t, os.Remove(d.path(name)))
			}
		}
		if err := d.Bootstrap(one, time.Now()); err != nil {
			t.Errorf("%04b missing: %v", missing, err)
			continue
		}
		peersOf(t, d, one)
		for _, name := range []string{nodeKeyName, caKeyName, nodeCertName, caCertName} {
			if info, err := os.Stat(d.path(name)); err != nil || info.Mode().Perm() != 0o600 {
				t.Errorf("%s: %v, %v", name, info.Mode(), err)
			}
		}
	}
}

// The errors of NewPeers name what is wrong with the directory.
func TestNewPeersNamesTheProblem(t *testing.T) {
	one := Identity{testCluster, 1}
	for name, spoil := range map[string]func(d Directory){
		nodeCertName: func(d Directory) { os.Remove(d.path(nodeCertName)) },
		caCertName:   func(d Directory) { os.Remove(d.path(caCertName)) },
		"expired": func(d Directory) {
			old := signed(t, d, one, time.Now().Add(-2*nodeValidity))
			for _, f := range []string{nodeCertName, nodeKeyName} {
				os.Rename(old.path(f), d.path(f))
			}
		},
		"oncemq://" + "ab": func(d Directory) {
			other := signed(t, d, Identity{testCluster, 5}, time.Now())
			for _, f := range []string{nodeCertName, nodeKeyName} {
				os.Rename(other.path(f), d.path(f))
			}
		},
	} {
		d := bootstrapped(t, testCluster)
		spoil(d)
		if _, err := NewPeers(d, one, slog.New(slog.DiscardHandler)); !errors.Is(err, ErrFiles) || !strings.Contains(err.Error(), name) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

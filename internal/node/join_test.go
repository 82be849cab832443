package node

import (
	"context"
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"errors"
	"io"
	"io/fs"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/cluster/peer"
	"github.com/oncemq/oncemq/internal/cluster/stored"
	"github.com/oncemq/oncemq/internal/config"
	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/internal/security/auth"
	"github.com/oncemq/oncemq/internal/security/certs"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

var quiet = slog.New(slog.DiscardHandler)

// initCluster runs Init in a directory.
func initCluster(t *testing.T, data string) (made Bootstrapped) {
	t.Helper()
	err := Init(t.Context(), InitOptions{
		Data: data, User: "admin", Logger: quiet,
		Show: func(f Bootstrapped) error { made = f; return nil },
	})
	if err != nil {
		t.Fatal(err)
	}
	return made
}

// firstNode is the running first node of a cluster.
type firstNode struct {
	*running
	made Bootstrapped
	peer string // its peer address
}

// startFirst creates a cluster and starts its first node.
func startFirst(t *testing.T) *firstNode {
	t.Helper()
	data := filepath.Join(t.TempDir(), "n1")
	f := &firstNode{made: initCluster(t, data)}
	addrs, err := localcluster.FreeAddrs(1)
	if err != nil {
		t.Fatal(err)
	}
	f.peer = addrs[0]
	f.running = openAs(t, config.Serve{Data: data, PeerListen: f.peer})
	f.waitReady(t)
	return f
}

// token creates a join token through the admin API.
func (f *firstNode) token(t *testing.T) certs.Token {
	t.Helper()
	var made adminapi.JoinToken
	if err := f.api().Call(t.Context(), http.MethodPost, "/api/v1/cluster/tokens", nil, &made); err != nil {
		t.Fatal(err)
	}
	tok, err := certs.ParseToken(made.Token)
	if err != nil {
		t.Fatal(err)
	}
	return tok
}

// cluster asks the admin API for the members.
func (f *firstNode) cluster(t *testing.T) (c adminapi.Cluster) {
	t.Helper()
	if err := f.api().Call(t.Context(), http.MethodGet, "/api/v1/cluster", nil, &c); err != nil {
		t.Fatal(err)
	}
	return c
}

func joinIn(t *testing.T, data string, token certs.Token) (Joined, error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
	defer cancel()
	return Join(ctx, JoinOptions{Token: token, Data: data, Name: "", Peer: "127.0.0.1:7999", Logger: quiet})
}

// A joining node gets an ID, a directory and a certificate. The join uses up the token, so a replay with
// another key is refused.
func TestJoinCreatesAMemberAndUsesUpTheToken(t *testing.T) {
	f := startFirst(t)
	token := f.token(t)
	if token.CAFingerprint != f.made.Authority || !slices.Equal(token.Addresses, []string{f.peer}) {
		t.Errorf("token of CA %x at %v", token.CAFingerprint, token.Addresses)
	}
	data := filepath.Join(t.TempDir(), "n2")
	joined, err := joinIn(t, data, token)
	if err != nil || joined.Node != 2 || joined.Cluster != f.made.Cluster || joined.Unsigned {
		t.Fatalf("%+v, %v", joined, err)
	}
	owner, err := stored.ReadOwner(data)
	if err != nil || owner.Node != 2 || owner.Cluster != f.made.Cluster {
		t.Errorf("directory of %+v, %v", owner, err)
	}
	if _, err := certs.NewPeers(certs.Directory(filepath.Join(data, pkiName)), certs.Identity{Cluster: joined.Cluster, Node: 2}, quiet); err != nil {
		t.Error(err)
	}
	if shown := f.status(t).Certificates; len(shown) != 1 || shown[0].For != "nodes" || time.Until(shown[0].Expires) < 300*24*time.Hour {
		t.Errorf("certificates %+v", shown)
	}
	c := f.cluster(t)
	if len(c.Members) != 2 || c.Members[1].Node != 2 || c.Members[1].Peer != "127.0.0.1:7999" || len(c.Tokens) != 0 {
		t.Errorf("%+v", c)
	}
	if _, err := joinIn(t, filepath.Join(t.TempDir(), "thief"), token); !errors.Is(err, peer.ErrRefused) || !strings.Contains(err.Error(), "was used") {
		t.Errorf("a used token: %v", err)
	}
	if _, err := joinIn(t, data, f.token(t)); !errors.Is(err, config.ErrUsage) || !strings.Contains(err.Error(), "node 2") {
		t.Errorf("a member's directory: %v", err)
	}
	if err := Init(t.Context(), InitOptions{Data: data, User: "admin", Logger: quiet}); !errors.Is(err, config.ErrUsage) {
		t.Errorf("init of a member's directory: %v", err)
	}
}

// A peer without a valid token is refused, and appends nothing to the log.
func TestJoinWithoutAValidTokenIsRefused(t *testing.T) {
	f := startFirst(t)
	before := f.replica.Status().Applied
	guessed := certs.NewToken(f.made.Authority, []string{f.peer})
	if _, err := joinIn(t, filepath.Join(t.TempDir(), "a"), guessed); !errors.Is(err, peer.ErrRefused) {
		t.Errorf("a guessed token: %v", err)
	}
	rounds := testkit.ByForm[uint64](10, 20)
	for range rounds {
		key, err := certs.Directory(t.TempDir()).Key()
		if err != nil {
			t.Fatal(err)
		}
		secure, err := certs.Join(f.made.Authority, key)
		if err != nil {
			t.Fatal(err)
		}
		for _, request := range []peer.JoinRequest{
			{Secret: make([]byte, 32), Peer: "127.0.0.1:7000"},
			{Secret: make([]byte, 31), Peer: "127.0.0.1:7000"},
			{},
			{Secret: make([]byte, 32), Peer: "0.0.0.0:1"},
			{Secret: make([]byte, 32), Peer: "127.0.0.1:7000", Name: "a\nb"},
		} {
			if _, err := peer.Join(t.Context(), f.peer, secure, request); !errors.Is(err, peer.ErrRefused) {
				t.Errorf("%+v: %v", request, err)
			}
		}
	}
	if after := f.replica.Status().Applied; after >= before+rounds { // the node appends a few entries by itself
		t.Errorf("refused requests appended entries: %d to %d", before, after)
	}
	// If a different cluster is at the token's address, the TLS handshake fails before the secret is sent.
	wrong := f.token(t)
	wrong.CAFingerprint = [32]byte{1}
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
	defer cancel()
	logger := slog.New(slog.NewTextHandler(cancelOnText{certs.ErrIdentity.Error(), cancel}, nil))
	_, err := Join(ctx, JoinOptions{
		Token: wrong, Data: filepath.Join(t.TempDir(), "b"), Peer: "127.0.0.1:7000", Logger: logger,
	})
	if !errors.Is(err, certs.ErrIdentity) || !errors.Is(err, context.Canceled) {
		t.Errorf("another fingerprint: %v", err)
	}
	short := certs.NewToken(f.made.Authority, []string{f.peer})
	expires := time.Now().Add(500 * time.Millisecond)
	eff, err := f.replica.Request(t.Context(), &command.TokenPut{Hash: short.Hash(), Expires: expires.UnixMilli()})
	testkit.Must(t, err)
	if eff.Refusal != nil && time.Now().Before(expires) { // on a slow machine, it expires before it is stored
		t.Fatal(eff.Refusal)
	}
	testkit.Await(t, "the token to expire", func() bool { return time.Now().After(expires) })
	if _, err := joinIn(t, filepath.Join(t.TempDir(), "c"), short); !errors.Is(err, peer.ErrRefused) || !strings.Contains(err.Error(), "expired") {
		t.Errorf("an expired token: %v", err)
	}
	if c := f.cluster(t); len(c.Members) != 1 {
		t.Errorf("members %+v", c.Members)
	}
}

// steps are the files that a join creates, in order.
var steps = []string{
	joinMarker, "pki/node.key", "pki/ca.key", "pki/node.crt", "pki/ca.crt", "VOTERS", "MEMBERS",
	"STAMP",
}

// The new node may crash between any two steps, or lose the cluster's response. Repeating the command yields
// the same node ID.
func TestJoinAfterACrash(t *testing.T) {
	f := startFirst(t)
	token := f.token(t)
	whole := filepath.Join(t.TempDir(), "whole")
	joined, err := joinIn(t, whole, token)
	if err != nil {
		t.Fatal(err)
	}
	hash := token.Hash()
	if err := certs.WriteFile(filepath.Join(whole, joinMarker), []byte(hex.EncodeToString(hash[:])+"\n")); err != nil {
		t.Fatal(err)
	}
	// The loop skips steps 0 and 1. Before its key exists the node has sent nothing, so the token would still
	// be unused.
	for done := 2; done <= len(steps); done++ {
		data := filepath.Join(t.TempDir(), "n")
		for _, name := range steps[:done] {
			copyFile(t, filepath.Join(whole, name), filepath.Join(data, name))
		}
		if _, _, err := resolve(&config.Serve{Data: data, PeerListen: config.DefaultPeerListen}); done < len(steps) &&
			!errors.Is(err, ErrIncomplete) {
			t.Errorf("after %s: the node would start: %v", steps[done-1], err)
		}
		again, err := joinIn(t, data, token)
		if err != nil || again != joined {
			t.Errorf("after %s: %+v, %v", steps[done-1], again, err)
			continue
		}
		if _, secure, err := resolve(&config.Serve{Data: data, PeerListen: config.DefaultPeerListen}); err != nil || !secure {
			t.Errorf("after %s: %v", steps[done-1], err)
		}
	}
	// The cluster has added the member, but its response was lost.
	lost := f.token(t)
	data := filepath.Join(t.TempDir(), "lost")
	key, err := certs.Directory(filepath.Join(data, pkiName)).Key()
	if err != nil {
		t.Fatal(err)
	}
	public, err := x509.MarshalPKIXPublicKey(&key.PublicKey)
	if err != nil {
		t.Fatal(err)
	}
	eff, err := f.replica.Request(t.Context(), &command.MemberAdd{
		Token: lost.Hash(), Key: sha256.Sum256(public), Addresses: command.Addresses{Peer: "127.0.0.1:7999"},
	})
	if err != nil || eff.Refusal != nil {
		t.Fatal(eff.Refusal, err)
	}
	again, err := joinIn(t, data, lost)
	made := uint64(command.DetailOf[command.NodeID](eff))
	if err != nil || again.Node != made || again.Node == joined.Node {
		t.Errorf("after a lost answer: %+v, %v; the cluster has made node %d", again, err, made)
	}
}

func copyFile(t *testing.T, from, to string) {
	t.Helper()
	b, err := os.ReadFile(from)
	if err == nil {
		err = errors.Join(os.MkdirAll(filepath.Dir(to), 0o700), os.WriteFile(to, b, 0o600))
	}
	if err != nil {
		t.Fatal(err)
	}
}

// However far an interrupted Init got, the next attempt ends with one user, whose password was shown.
func TestInitAfterACrash(t *testing.T) {
	errLost := errors.New("the password was not shown")
	for missing, names := range map[string][]string{
		"not shown": nil, "no ca.crt": {"pki/ca.crt"}, "no pki": {"pki"}, "no data": {"pki", "STAMP", "log", "state", "VOTERS"},
	} {
		t.Run(missing, func(t *testing.T) {
			if len(names) == 1 {
				testkit.LongOnly(t) // the fast form has the first and the last step, because hashing passwords is slow
			}
			data := filepath.Join(t.TempDir(), "n1")
			var lost Bootstrapped
			err := Init(t.Context(), InitOptions{
				Data: data, User: "admin", Logger: quiet,
				Show: func(f Bootstrapped) error { lost = f; return errLost },
			})
			if !errors.Is(err, errLost) {
				t.Fatal(err)
			}
			for _, name := range names {
				if err := os.RemoveAll(filepath.Join(data, name)); err != nil {
					t.Fatal(err)
				}
			}
			if _, _, err := resolve(&config.Serve{Data: data, PeerListen: config.DefaultPeerListen}); !errors.Is(err,
				ErrIncomplete) || !strings.Contains(err.Error(), "cluster init") {
				t.Errorf("the node would start: %v", err)
			}
			made := initCluster(t, data)
			if made.Password == lost.Password || made.User != "admin" {
				t.Errorf("user %q, the same password: %v", made.User, made.Password == lost.Password)
			}
			r := openAs(t, config.Serve{Data: data, PeerListen: "127.0.0.1:0", Advertised: config.Advertised{Peer: "127.0.0.1:7000"}})
			r.waitReady(t)
			all, err := r.users.all(t.Context())
			if err != nil || len(all) != 1 {
				t.Errorf("users %v, %v", all, err)
			}
			u, err := r.users.FindUser(t.Context(), "admin")
			if err != nil || auth.Match(made.Password, &u.Keys) == 0 || auth.Match(lost.Password, &u.Keys) != 0 {
				t.Errorf("the shown password doesn't fit: %v", err)
			}
			r.stopAndCheck(t)
			if err := Init(t.Context(), InitOptions{Data: data, User: "admin", Logger: quiet}); !errors.Is(err, config.ErrUsage) {
				t.Errorf("a second cluster in one directory: %v", err)
			}
		})
	}
}

func TestInitKeepsTheDataAndUsersOfASingleNode(t *testing.T) {
	data := filepath.Join(t.TempDir(), "n1")
	cfg := config.Serve{Data: data, PeerListen: config.DefaultPeerListen}
	r := openAs(t, cfg)
	r.waitReady(t)
	api := r.api()
	if err := api.Call(t.Context(), http.MethodPut, "/api/v1/queues/kept", nil, nil); err != nil {
		t.Fatal(err)
	}
	secret := "secret"
	if err := api.Call(t.Context(), http.MethodPut, "/api/v1/users/alice", map[string]*string{"password": &secret}, nil); err != nil {
		t.Fatal(err)
	}
	if err := api.Call(t.Context(), http.MethodPost, "/api/v1/cluster/tokens", nil, nil); err == nil || !strings.Contains(err.Error(), "cluster init") {
		t.Errorf("a token of a node without certificates: %v", err)
	}
	r.stopAndCheck(t)
	if made := initCluster(t, data); made.User != "" || made.Password != "" {
		t.Errorf("a user %q was made beside those that were there", made.User)
	}
	r = openAs(t, config.Serve{Data: data, PeerListen: "127.0.0.1:0", Advertised: config.Advertised{Peer: "127.0.0.1:7000"}})
	r.waitReady(t)
	api = r.api()
	if err := api.Call(t.Context(), http.MethodGet, "/api/v1/queues/kept", nil, nil); err != nil {
		t.Error(err)
	}
	if err := api.Call(t.Context(), http.MethodPost, "/api/v1/cluster/tokens", nil, nil); err != nil {
		t.Error(err)
	}
}

// No file of the first node contains a join token or the first password, and only the owner can read the files
// in pki.
func TestNoSecretIsKept(t *testing.T) {
	f := startFirst(t)
	token := f.token(t)
	f.stopAndCheck(t)
	err := filepath.WalkDir(f.opts.Config.Data, func(path string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		r, err := os.Open(path)
		if err != nil {
			return err
		}
		defer r.Close()
		b, err := io.ReadAll(r)
		if strings.Contains(string(b), string(token.Secret[:])) || strings.Contains(string(b), string(f.made.Password)) {
			t.Errorf("%s has a secret", path)
		}
		if info, _ := e.Info(); filepath.Base(filepath.Dir(path)) == pkiName && info.Mode().Perm() != 0o600 {
			t.Errorf("%s: %v", path, info.Mode())
		}
		return err
	})
	if err != nil {
		t.Error(err)
	}
}

// A node without peer certificates listens for peers only on loopback, and its error names the command that
// creates them.
func TestPeersNeedCertificates(t *testing.T) {
	_, err := Open(Options{Config: config.Serve{Data: t.TempDir(), Listen: "127.0.0.1:0", Admin: "127.0.0.1:0", PeerListen: "0.0.0.0:7000"}, Logger: quiet})
	if !errors.Is(err, config.ErrUsage) || !strings.Contains(err.Error(), "cluster init") {
		t.Error(err)
	}
	data := filepath.Join(t.TempDir(), "n1")
	initCluster(t, data)
	_, err = Open(Options{Config: config.Serve{Data: data, Listen: "127.0.0.1:0", Admin: "127.0.0.1:0", PeerListen: "0.0.0.0:0"}, Logger: quiet})
	if !errors.Is(err, config.ErrUsage) || !strings.Contains(err.Error(), "--advertise-peer") {
		t.Error(err)
	}
}

// cancelOnText is a log destination that cancels a context when a line contains text.
type cancelOnText struct {
	text   string
	cancel context.CancelFunc
}

func (c cancelOnText) Write(line []byte) (int, error) {
	if strings.Contains(string(line), c.text) {
		c.cancel()
	}
	return len(line), nil
}

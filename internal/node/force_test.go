package node

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/cluster/offline"
	"github.com/oncemq/oncemq/internal/cluster/stored"
	"github.com/oncemq/oncemq/internal/config"
	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/internal/security/certs"
	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/datadir"
)

// survivor returns the directory of a stopped node that has peer certificates and one queue.
func survivor(t *testing.T) (data string, was stored.Owner) {
	t.Helper()
	f := startFirst(t)
	if err := f.api().Call(t.Context(), http.MethodPut, "/api/v1/queues/kept", nil, nil); err != nil {
		t.Fatal(err)
	}
	f.stopAndCheck(t)
	data = f.opts.Config.Data
	was, err := stored.ReadOwner(data)
	if err != nil {
		t.Fatal(err)
	}
	return data, was
}

// copyOf copies a directory, so that several cases can share one cluster's set-up.
func copyOf(t *testing.T, data string) string {
	t.Helper()
	to := filepath.Join(t.TempDir(), "copy")
	if err := os.CopyFS(to, os.DirFS(data)); err != nil {
		t.Fatal(err)
	}
	return to
}

func agree(*offline.Forecast) error { return nil }

// wantRecovered starts a node after a forced recovery. The node must have kept its queue, and must have a new
// cluster ID and timeline.
func wantRecovered(t *testing.T, data string, f Forced, was stored.Owner) {
	t.Helper()
	now, err := stored.ReadOwner(data)
	if err != nil || now.Cluster != f.Cluster || now.Cluster == was.Cluster || now.Timeline != was.Timeline+1 ||
		f.Timeline != now.Timeline || f.Node != uint64(was.Node) {
		t.Fatalf("%+v became %+v, Force reported %+v; %v", was, now, f, err)
	}
	addrs, err := localcluster.FreeAddrs(1)
	if err != nil {
		t.Fatal(err)
	}
	n := openAs(t, config.Serve{Data: data, PeerListen: addrs[0]})
	n.waitReady(t)
	if err := n.api().Call(t.Context(), http.MethodGet, "/api/v1/queues/kept", nil, nil); err != nil {
		t.Error(err)
	}
	if n.peerTLS.id != (certs.Identity{Cluster: f.Cluster, Node: f.Node}) || n.peerTLS.peers == nil {
		t.Errorf("its certificate is for %s", n.peerTLS.id)
	}
	n.stopAndCheck(t)
}

// Force changes nothing until it is confirmed. It then makes the node the only member of a new cluster, with a
// certificate for that cluster. It refuses an empty directory [8.7].
func TestForceCreatesANewClusterOnlyAfterConfirmation(t *testing.T) {
	data, was := survivor(t)
	errNo := errors.New("not today")
	asked := 0
	_, err := Force(ForceOptions{Data: data, Confirm: func(f *offline.Forecast) error {
		asked++
		for _, want := range []string{data, fmt.Sprintf("%x", was.Cluster), "1 queues", "What may be lost", "are refused"} {
			if !strings.Contains(ForecastText(data, f), want) {
				t.Errorf("no %q in:\n%s", want, ForecastText(data, f))
			}
		}
		return errNo
	}})
	if now, e := stored.ReadOwner(data); !errors.Is(err, errNo) || asked != 1 || e != nil || now != was {
		t.Fatalf("not confirmed: %v, asked %d times, %+v, %v", err, asked, now, e)
	}
	if there, err := exists(filepath.Join(data, forceMarker)); err != nil || there {
		t.Fatalf("the marker was written without confirmation: %v", err)
	}
	f, err := Force(ForceOptions{Data: data, Confirm: agree})
	if err != nil || f.Uncertified != "" {
		t.Fatalf("%+v, %v", f, err)
	}
	wantRecovered(t, data, f, was)
	if _, err := Force(ForceOptions{Data: t.TempDir(), Confirm: agree}); !errors.Is(err, datadir.ErrNotDataDir) {
		t.Errorf("an empty directory: %v", err)
	}
}

// After an interruption at any step, the node refuses to start. A second call needs no confirmation, and
// creates the cluster that the first had chosen.
func TestInterruptedForceIsResumed(t *testing.T) {
	data, was := survivor(t)
	text := []byte(fmt.Sprintf("%032x %d %d\n", 0xabc, was.Timeline+1, was.Node))
	cluster := [16]byte{14: 0xa, 15: 0xbc}
	for name, broken := range map[string]func(data string) error{
		"confirmed": func(string) error { return nil },
		"renewed": func(data string) error {
			return offline.ForceNewCluster(offline.ForceOptions{Dir: data, Cluster: cluster, Timeline: was.Timeline + 1})
		},
		"certified": func(data string) error {
			_, err := Force(ForceOptions{Data: data, Confirm: agree})
			return errors.Join(err, certs.WriteFile(filepath.Join(data, forceMarker), text))
		},
	} {
		t.Run(name, func(t *testing.T) {
			data := copyOf(t, data)
			if err := errors.Join(certs.WriteFile(filepath.Join(data, forceMarker), text), broken(data)); err != nil {
				t.Fatal(err)
			}
			if _, _, err := resolve(&config.Serve{Data: data, PeerListen: config.DefaultPeerListen}); !errors.Is(err,
				ErrIncomplete) || !strings.Contains(err.Error(), "--force-new-cluster") {
				t.Errorf("the node would start: %v", err)
			}
			f, err := Force(ForceOptions{Data: data, Confirm: func(*offline.Forecast) error {
				t.Error("asked again")
				return nil
			}})
			if err != nil || f.Cluster != cluster {
				t.Fatalf("%+v, %v", f, err)
			}
			if there, err := exists(filepath.Join(data, forceMarker)); err != nil || there {
				t.Errorf("%s is still there, %v", forceMarker, err)
			}
			wantRecovered(t, data, f, was)
		})
	}
	for _, bad := range []string{"", "abc 1 1\n", "abcd 1 1\n", strings.Repeat("z", 32) + " 1 1\n", strings.Repeat("0", 32) + " one 1\n"} {
		data := copyOf(t, data)
		if err := certs.WriteFile(filepath.Join(data, forceMarker), []byte(bad)); err != nil {
			t.Fatal(err)
		}
		_, err := Force(ForceOptions{Data: data, Confirm: agree})
		if now, e := stored.ReadOwner(data); !errors.Is(err, storage.ErrCorrupt) ||
			!strings.Contains(err.Error(), forceMarker) || e != nil || now != was {
			t.Errorf("%q: %v, %+v, %v", bad, err, now, e)
		}
	}
}

// With an external CA, Force reports the identity that needs a certificate, and writes the signing request.
func TestForceWithAnExternalCAWritesASigningRequest(t *testing.T) {
	data, _ := survivor(t)
	if err := os.Remove(filepath.Join(data, pkiName, "ca.key")); err != nil {
		t.Fatal(err)
	}
	f, err := Force(ForceOptions{Data: data, Confirm: agree})
	if err != nil || f.Uncertified != (certs.Identity{Cluster: f.Cluster, Node: 1}).String() {
		t.Fatalf("%+v, %v", f, err)
	}
	if there, err := exists(filepath.Join(data, pkiName, "node.csr")); err != nil || !there {
		t.Errorf("no request for a certificate: %v", err)
	}
}

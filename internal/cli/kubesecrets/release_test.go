package kubesecrets

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"reflect"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// store stands in for the API server. test/operations/kubernetes runs the same code against a real one.
type store struct {
	objects map[string][]byte
	// failAt is the number of the request that fails, counted from 1.
	failAt   int
	requests int
}

func (s *store) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	body, err := io.ReadAll(r.Body)
	s.requests++
	switch {
	case s.requests == s.failAt:
		w.Code = http.StatusForbidden
	case r.Method == http.MethodPatch:
		s.objects[r.URL.Path] = bytes.Replace(body, []byte(`"name":`), []byte(`"resourceVersion":"1","name":`), 1)
	case s.objects[r.URL.Path] == nil:
		w.Code = http.StatusNotFound
	default:
		w.Body.Write(s.objects[r.URL.Path])
	}
	return w.Result(), err
}

func (s *store) ensure(t *testing.T, hosts ...string) error {
	r := Release{Name: "mq", Cluster: true, Admin: true, Clients: true, Hosts: hosts}
	return r.Ensure(t.Context(), &Namespace{client: &http.Client{Transport: s}})
}

func (s *store) secrets(t *testing.T) map[string]map[string][]byte {
	all := map[string]map[string][]byte{}
	for path, text := range s.objects {
		if name, ok := strings.CutPrefix(path, "/secrets/"); ok {
			var o secret
			testkit.Must(t, json.Unmarshal(text, &o))
			all[name] = o.Data
		}
	}
	return all
}

func (s *store) wantCertificateFor(t *testing.T, host string) {
	t.Helper()
	data := s.secrets(t)["mq-certificate"]
	pair, err := tls.X509KeyPair(data["tls.crt"], data["tls.key"])
	testkit.Must(t, err)
	var public object[string]
	testkit.Must(t, json.Unmarshal(s.objects["/configmaps/mq-ca"], &public))
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(public.Data["ca.crt"]))
	_, err = pair.Leaf.Verify(x509.VerifyOptions{Roots: roots, DNSName: host})
	testkit.Must(t, err)
}

func (s *store) wantKept(t *testing.T, before map[string]map[string][]byte) {
	t.Helper()
	now := s.secrets(t)
	for name, data := range before {
		if !reflect.DeepEqual(now[name], data) {
			t.Errorf("%s has changed", name)
		}
	}
}

func installed(t *testing.T) *store {
	s := &store{objects: map[string][]byte{}}
	testkit.Must(t, s.ensure(t, "mq", "192.0.2.1"))
	return s
}

func TestFailedAndRepeatedRunsKeepWhatExists(t *testing.T) {
	for failAt := range 2 * installed(t).requests {
		s := &store{objects: map[string][]byte{}, failAt: failAt}
		for range 3 {
			before := s.secrets(t)
			done := s.requests
			err := s.ensure(t, "mq", "192.0.2.1")
			if failed := done < failAt && failAt <= s.requests; failed != (err != nil) {
				t.Fatalf("with request %d failing: %v", failAt, err)
			}
			s.wantKept(t, before)
		}
		s.wantCertificateFor(t, "192.0.2.1")
	}
}

func TestNewNameChangesOnlyTheCertificate(t *testing.T) {
	s := installed(t)
	before := s.secrets(t)
	delete(before, "mq-certificate")
	testkit.Must(t, s.ensure(t, "mq", "mq.example.org"))
	s.wantCertificateFor(t, "mq.example.org")
	s.wantKept(t, before)
}

func TestLostCAIsNotReplacedWhileItsCertificateIsInUse(t *testing.T) {
	s := installed(t)
	delete(s.objects, "/secrets/mq-ca")
	before := s.secrets(t)
	if err := s.ensure(t, "mq"); err == nil || !strings.Contains(err.Error(), "mq-ca is missing") {
		t.Errorf("got %v, want a refusal", err)
	}
	s.wantKept(t, before)
}

func TestOldCertificateIsRefusedUnlessTheReleaseHasACA(t *testing.T) {
	s := installed(t)
	s.objects["/secrets/oncemq-tls"] = s.objects["/secrets/mq-certificate"]
	delete(s.objects, "/secrets/mq-certificate")
	testkit.Must(t, s.ensure(t, "mq"))
	s.wantCertificateFor(t, "mq")

	delete(s.objects, "/secrets/mq-certificate")
	delete(s.objects, "/secrets/mq-ca")
	if err := s.ensure(t, "mq"); err == nil || !strings.Contains(err.Error(), "tlsSecret=oncemq-tls") {
		t.Errorf("got %v, want a refusal with the cure", err)
	}
	if s.secrets(t)["mq-certificate"] != nil {
		t.Error("a generated certificate hides oncemq-tls")
	}
}

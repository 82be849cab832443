package certs

import (
	"crypto/x509"
	"encoding/pem"
	"log/slog"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/testing/certstest"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

func textOf(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile(file)
	testkit.Must(t, err)
	return string(text)
}

func TestRevocationListsAreReadWholeOrRefused(t *testing.T) {
	ca := certstest.New(t)
	revoked, _ := ca.Issue("revoked")
	good, _ := ca.Issue("good")
	list := textOf(t, ca.Revoke(revoked))
	other := textOf(t, certstest.New(t).Revoke())
	block, _ := pem.Decode([]byte(list))
	der := string(block.Bytes)
	for name, text := range map[string]string{
		"PEM": list, "DER": der, "bundle": other + textOf(t, ca.File) + list,
		"Windows": "\ufeff" + strings.ReplaceAll(list, "\n", "\r\n"),
	} {
		lists, err := readCRLs(strings.NewReader(text))
		testkit.Must(t, err)
		all := merge(nil, &crlFile{lists}, &listenerSettings{}, time.Now())
		if all.check([][]*x509.Certificate{ca.Chain(revoked)}) == nil {
			t.Errorf("%s: the revoked certificate passes", name)
		}
		testkit.Must(t, all.check([][]*x509.Certificate{ca.Chain(good)}))
	}
	for name, text := range map[string]string{
		"empty": "", "certificate": textOf(t, ca.File), "no end": other + list[:100], "no start": other + list[100:],
		"two in DER": der + der, "half of DER": der[:100],
	} {
		if _, err := readCRLs(strings.NewReader(text)); err == nil {
			t.Errorf("%s: accepted", name)
		}
	}
}

func TestHoldersEndOnlyWhenTheirCertificateIsWithdrawn(t *testing.T) {
	ca := certstest.New(t)
	cert, key := ca.Issue("server")
	crl := ca.Revoke()
	l, err := NewListener(Files{Cert: cert, Key: key, ClientCA: ca.File, CRL: crl}, slog.New(slog.DiscardHandler))
	testkit.Must(t, err)
	ended := ""
	hold := func(name, file string) error {
		return l.Hold(t.Context(), Holder{Chains: [][]*x509.Certificate{ca.Chain(file)}, End: func(string) { ended += name }})
	}
	now := time.Now()
	recheck := func(wantEnded, wantAlarm string) {
		t.Helper()
		now = now.Add(time.Minute)
		alarms, _ := l.Recheck(now)
		alarm := strings.Join(alarms, "")
		if ended != wantEnded || (alarm == "") != (wantAlarm == "") || !strings.Contains(alarm, wantAlarm) {
			t.Fatalf("ended %q with alarm %v; want %q and %q", ended, alarm, wantEnded, wantAlarm)
		}
	}
	a, _ := ca.Issue("a")
	b, _ := ca.Issue("b")
	testkit.Must(t, hold("a", a))
	testkit.Must(t, hold("b", b))
	recheck("", "")
	ca.Revoke(a)
	recheck("a", "")

	testkit.Must(t, os.Remove(crl))
	recheck("a", "cannot be read")
	if hold("a", a) == nil {
		t.Error("the loss of the file has undone a revocation")
	}
	ca.Revoke(ca.File)
	recheck("ab", "")

	ca.Revoke(a)
	recheck("ab", "")
	testkit.Must(t, hold("c", b))

	ca.Revoke()
	now = now.Add(2 * time.Hour)
	recheck("ab", "out of date")
	if hold("a", a) == nil {
		t.Error("an outdated list has undone a revocation")
	}
	testkit.Must(t, os.Rename(certstest.New(t).File, ca.File))
	recheck("abc", "no valid signature")
}

package certs

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/pem"
	"fmt"
	"log/slog"
	"math/big"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/testing/certstest"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// listCA signs revocation lists of any form, also those that package x509 would not write.
type listCA struct {
	t    *testing.T
	cert *x509.Certificate
	key  ed25519.PrivateKey
}

func newListCA(t *testing.T, name string, usage x509.KeyUsage) listCA {
	public, key, err := ed25519.GenerateKey(nil)
	testkit.Must(t, err)
	template := hostTemplate(name, nil, time.Now())
	template.IsCA = true
	template.KeyUsage = usage
	der, err := x509.CreateCertificate(rand.Reader, template, template, public, key)
	testkit.Must(t, err)
	cert, err := x509.ParseCertificate(der)
	testkit.Must(t, err)
	return listCA{t, cert, key}
}

var listEpoch = time.Now().UTC()

type listBody = pkix.TBSCertificateList //nolint:staticcheck // its successor cannot write invalid lists

type listEdit func(*listBody)

// list returns a list that was issued some days ago, and is due after ten. Each digit of serials is a revoked serial
// number. The number 0 gives a list of version 1.
func (a listCA) list(number, age int, serials string, edits ...listEdit) string {
	algorithm := pkix.AlgorithmIdentifier{Algorithm: asn1.ObjectIdentifier{1, 3, 101, 112}}
	body := listBody{
		Signature: algorithm, Issuer: a.cert.Subject.ToRDNSequence(),
		ThisUpdate: listEpoch.AddDate(0, 0, -age), NextUpdate: listEpoch.AddDate(0, 0, 10-age),
	}
	if number > 0 {
		body.Version = 1
		onList(20, false, asn1.TagInteger, 1, byte(number))(&body)
	}
	for _, digit := range serials {
		body.RevokedCertificates = append(body.RevokedCertificates,
			pkix.RevokedCertificate{SerialNumber: big.NewInt(int64(digit - '0')), RevocationTime: body.ThisUpdate})
	}
	for _, edit := range edits {
		edit(&body)
	}
	signed, err := asn1.Marshal(body)
	testkit.Must(a.t, err)
	signature := asn1.BitString{Bytes: ed25519.Sign(a.key, signed), BitLength: 8 * ed25519.SignatureSize}
	der, err := asn1.Marshal([]any{body, algorithm, signature})
	testkit.Must(a.t, err)
	return string(pem.EncodeToMemory(&pem.Block{Type: "X509 CRL", Bytes: der}))
}

func onList(id int, critical bool, value ...byte) listEdit {
	x := pkix.Extension{Id: asn1.ObjectIdentifier{2, 5, 29, id}, Critical: critical, Value: value}
	return func(l *listBody) { l.Extensions = append(l.Extensions, x) }
}

func onEntry(id int, critical bool, value ...byte) listEdit {
	x := pkix.Extension{Id: asn1.ObjectIdentifier{2, 5, 29, id}, Critical: critical, Value: value}
	return func(l *listBody) { l.RevokedCertificates[0].Extensions = []pkix.Extension{x} }
}

// scoped sets one boolean field of the issuing distribution point.
func scoped(field byte) listEdit { return onList(28, true, 0x30, 3, 0x80|field, 1, 0xff) }

func reason(code byte) listEdit { return onEntry(21, false, asn1.TagEnum, 1, code) }

// listNode is a listener whose files a test replaces.
type listNode struct {
	*Listener
	t     *testing.T
	files Files
	now   time.Time
}

func startListNode(t *testing.T, lists string, cas ...listCA) *listNode {
	dir := t.TempDir()
	n := &listNode{t: t, now: time.Now(), files: Files{
		ClientCA: filepath.Join(dir, "ca"), CRL: filepath.Join(dir, "crl"), Revoked: filepath.Join(dir, "REVOKED"),
	}}
	n.files.Cert, n.files.Key = certstest.New(t).Issue("server")
	n.trustOnly(cas...)
	n.put(n.files.CRL, lists)
	testkit.Must(t, n.restart())
	n.findings()
	return n
}

func (n *listNode) put(file, text string) {
	testkit.Must(n.t, os.WriteFile(file, []byte(text), 0o600))
	n.now = n.now.Add(time.Hour)
	testkit.Must(n.t, os.Chtimes(file, n.now, n.now))
}

func (n *listNode) trustOnly(cas ...listCA) {
	var text []byte
	for _, ca := range cas {
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: certType, Bytes: ca.cert.Raw})...)
	}
	n.put(n.files.ClientCA, string(text))
}

func (n *listNode) restart() (err error) {
	n.Listener, err = NewListener(n.files, slog.New(slog.DiscardHandler))
	return err
}

func (n *listNode) reload() error {
	other, err := NewListener(n.files, slog.New(slog.DiscardHandler))
	if err == nil {
		n.Adopt(other)
	}
	return err
}

func (n *listNode) findings() string {
	alarms, warnings := n.Recheck(n.now)
	return strings.Join(append(alarms, warnings...), "\n")
}

// want compares which of a CA's serial numbers from 1 to 3 are revoked, and the alarms and warnings.
func (n *listNode) want(ca listCA, revoked, finding string) {
	n.t.Helper()
	if got := n.findings(); (got == "") != (finding == "") || !strings.Contains(got, finding) {
		n.t.Errorf("findings %q, want %q", got, finding)
	}
	got := ""
	for serial := range int64(4) {
		leaf := &x509.Certificate{SerialNumber: big.NewInt(serial), Issuer: ca.cert.Subject}
		if n.trust(n.now).revocations.check([][]*x509.Certificate{{leaf, ca.cert}}) != nil {
			got += fmt.Sprint(serial)
		}
	}
	if got != revoked {
		n.t.Errorf("revoked %q, want %q", got, revoked)
	}
}

// The rows begin with their sections of RFC 5280. Each runs with the file replaced under a running node, before a
// reload, and before a restart.
func TestOnlyTheNewestListUndoesARevocation(t *testing.T) {
	ca := newListCA(t, "Clients CA", x509.KeyUsageCRLSign)
	other := newListCA(t, "Other CA", 0)
	nextKey := newListCA(t, "Clients CA", 0)
	list := ca.list
	first := list(5, 3, "1")
	respelt := func(l *listBody) { l.Issuer = pkix.Name{CommonName: " CLIENTS  ca"}.ToRDNSequence() }
	for _, row := range []struct {
		name           string
		files          []string
		revoked, alarm string
	}{
		{"5 version 1 is ordered by date", []string{list(0, 2, "1"), list(0, 3, "")}, "1", "is older"},
		{"5 version 1 is superseded", []string{list(0, 3, "1"), list(0, 2, "2")}, "2", ""},
		{"5 the same date decides nothing", []string{list(0, 3, ""), list(0, 3, "1"), list(0, 3, "")}, "1", ""},
		{"5.1.2.4 a future list only adds", []string{first, list(6, -5, "2")}, "12", "in the future"},
		{"5.1.2.4 and blocks no later one", []string{list(0, -5, "1"), list(1, -5, "1"), list(2, 1, "2")}, "2", ""},
		{"5.2 other extensions are ignored", []string{first, list(6, 2, "2", onList(46, false, 0x30, 0))}, "2", ""},
		{"5.2.1 each key has its own lists", []string{first, first + nextKey.list(9, 1, "2")}, "12", ""},
		{"5.2.3 a lower number is older", []string{first, list(4, 4, "")}, "1", "with number 5"},
		{"5.2.3 whatever its date", []string{first, list(4, 1, "")}, "1", "is older"},
		{"5.2.3 also after a still older one", []string{first, list(3, 5, ""), list(4, 4, "")}, "1", "is older"},
		{"5.2.3 the newest ends the alarm", []string{first, list(4, 4, "2"), first}, "1", ""},
		{"5.2.3 a reset counter still revokes", []string{first, list(1, 1, "2"), first}, "12", ""},
		{"5.2.3 the order in a file is free", []string{first, list(6, 2, "2") + first}, "2", ""},
		{"5.2.5 each scope has its own lists", []string{list(5, 3, "1", scoped(1)), list(6, 2, "2", scoped(2))}, "12", ""},
		{"5.3.1 a hold revokes", []string{first, list(6, 2, "2", reason(6))}, "2", ""},
		{"5.3.1 a hold can end", []string{list(5, 3, "1", reason(6)), list(6, 2, "")}, "", ""},
		{"6.3.3 a: an expired list only adds", []string{list(5, 30, "1"), list(6, 20, "2")}, "12", "out of date"},
		{"6.3.3 b: a list covers only its CA", []string{first, other.list(6, 2, "2")}, "1", "no longer in the file"},
		{"6.3.3 k: removeFromCRL", []string{first, list(6, 2, "1", reason(8))}, "", ""},
		{"7.1 case and spaces in names", []string{first, list(6, 2, "2", respelt)}, "2", ""},
	} {
		for way, apply := range map[string]func(*listNode) error{
			"running": func(*listNode) error { return nil }, "reload": (*listNode).reload, "restart": (*listNode).restart,
		} {
			t.Run(row.name+"/"+way, func(t *testing.T) {
				n := startListNode(t, row.files[0], ca, other, nextKey)
				for _, text := range row.files[1:] {
					n.put(n.files.CRL, text)
					testkit.Must(t, apply(n))
					n.findings()
				}
				n.want(ca, row.revoked, row.alarm)
			})
		}
	}
}

func TestInvalidAndUnsupportedListsAreRefusedByName(t *testing.T) {
	ca := newListCA(t, "Clients CA", 0)
	namesake := newListCA(t, "Clients CA", 0)
	limited := newListCA(t, "Clients CA", x509.KeyUsageCertSign)
	with := func(edit listEdit) string { return ca.list(9, 1, "2", edit) }
	otherAlgorithm := func(l *listBody) { l.Signature.Algorithm = asn1.ObjectIdentifier{1, 2, 3} }
	for _, row := range []struct{ section, list, error string }{
		{"5.1.1.2", with(otherAlgorithm), "algorithm"},
		{"5.1.2.1", with(func(l *listBody) { l.Version = 2 }), "version"},
		{"5.2", with(onList(99, true, 5, 0)), "critical extension 2.5.29.99"},
		{"5.2.4", with(onList(27, true, asn1.TagInteger, 1, 5)), "delta list"},
		{"5.2.5", with(scoped(4)), "indirect list"},
		{"5.3", with(onEntry(99, true, 5, 0)), "critical extension 2.5.29.99"},
		{"5.3.3", with(onEntry(29, true, 0x30, 0)), "indirect list"},
		{"6.3.3 b", with(scoped(5)), "attribute certificates"},
		{"6.3.3 f", limited.list(9, 1, "2"), "cRLSign"},
		{"6.3.3 g", namesake.list(9, 1, "2"), "no valid signature"},
		{"6.3.3 g in version 1", namesake.list(0, 1, "2"), "no valid signature"},
	} {
		t.Run(row.section, func(t *testing.T) {
			n := startListNode(t, ca.list(5, 3, "1"), ca, limited)
			n.put(n.files.CRL, row.list)
			n.want(ca, "1", row.error)
			if err := n.reload(); !strings.Contains(fmt.Sprint(err), row.error) {
				t.Errorf("a start or reload gets %v, want %q", err, row.error)
			}
			n.put(n.files.CRL, ca.list(6, 2, "3"))
			n.want(ca, "3", "")
		})
	}
}

func TestListsFromOpenSSLAreVerified(t *testing.T) {
	const bundle = "testdata/openssl.txt"
	cas, err := readCAs(bundle)
	testkit.Must(t, err)
	file, err := loadCRLs(bundle)
	testkit.Must(t, err)
	for i, list := range file.lists {
		if key, err := list.signer(cas); key == "" || len(list.serials) != 1 {
			t.Errorf("list %d revokes %v: %v", i, list.serials, err)
		}
		list.Signature[9]++
		if _, err := list.signer(cas); err == nil {
			t.Errorf("list %d passes with a wrong signature", i)
		}
	}
}

// An intermediate CA may be known only from the chains that clients present.
func TestListOfAnUnknownCAOnlyAddsRevocations(t *testing.T) {
	root := newListCA(t, "Root", 0)
	issuing := newListCA(t, "Issuing", 0)
	n := startListNode(t, issuing.list(1, 3, "1"), root)
	n.put(n.files.CRL, issuing.list(2, 2, "2"))
	testkit.Must(t, n.restart())
	n.want(issuing, "12", "cannot be verified")
	n.trustOnly(root, issuing)
	n.want(issuing, "2", "")
}

// intermediate returns a CA that a has signed.
func (a listCA) intermediate(name string, serial int64) listCA {
	next := newListCA(a.t, name, 0)
	next.cert.SerialNumber = big.NewInt(serial)
	der, err := x509.CreateCertificate(rand.Reader, next.cert, a.cert, next.key.Public(), a.key)
	testkit.Must(a.t, err)
	next.cert, err = x509.ParseCertificate(der)
	testkit.Must(a.t, err)
	return next
}

func TestRevokedCATakesAllBelowItAlsoIfTheyAreTrusted(t *testing.T) {
	root := newListCA(t, "Root", 0)
	policy := root.intermediate("Policy", 7)
	issuing := policy.intermediate("Issuing", 8)
	successor := root.intermediate("Policy", 9)
	spared := successor.intermediate("Spared", 8)
	n := startListNode(t, root.list(1, 3, ""), root, policy, issuing, successor, spared)
	n.want(issuing, "", "")
	n.put(n.files.CRL, root.list(2, 2, "7"))
	n.want(policy, "0123", "")
	n.want(issuing, "0123", "")
	n.want(spared, "", "")
}

func TestRemovalOfACADependsOnNoOtherFile(t *testing.T) {
	kept, removed := newListCA(t, "Kept", 0), newListCA(t, "Removed", 0)
	n := startListNode(t, kept.list(1, 3, "1"), kept, removed)
	wantTrusted := func(ca listCA, want bool) {
		t.Helper()
		held := n.trust(n.now).trusts([]*x509.Certificate{ca.cert})
		_, err := ca.cert.Verify(x509.VerifyOptions{Roots: n.configFor(ClientPort, nil).ClientCAs})
		if held != want || (err == nil) != want {
			t.Errorf("%s: connections stay: %v; a handshake: %v; want trust: %v", ca.cert.Subject, held, err, want)
		}
	}
	wantTrusted(removed, true)
	key, err := os.ReadFile(n.files.Key)
	testkit.Must(t, err)
	n.put(n.files.Key, "damaged")
	n.trustOnly(kept)
	wantTrusted(removed, false)

	n.trustOnly()
	wantTrusted(kept, true) // the file may be being written
	n.now = n.now.Add(checkInterval)
	wantTrusted(kept, false)
	n.want(kept, "1", "has no CA")
	n.trustOnly(kept)
	wantTrusted(kept, true)
	n.want(kept, "1", "would not start again")
	n.put(n.files.Key, string(key))
	n.want(kept, "1", "")

	testkit.Must(t, os.Remove(n.files.ClientCA))
	n.now = n.now.Add(checkInterval)
	n.want(kept, "1", "previous CAs")
}

func TestChartsCAMaySignLists(t *testing.T) {
	cert, key, err := NewIssuer("Clients", time.Now())
	testkit.Must(t, err)
	issuer, err := ParseIssuer(cert, key)
	testkit.Must(t, err)
	ca := newListCA(t, "Clients", issuer.pair.Leaf.KeyUsage)
	startListNode(t, ca.list(1, 3, "1"), ca).want(ca, "1", "")
}

func TestNewCAWithAnOldNameInheritsNoRevocations(t *testing.T) {
	old := newListCA(t, "CA", 0)
	fresh := newListCA(t, "CA", 0)
	n := startListNode(t, old.list(7, 3, "1"), old)
	n.trustOnly(fresh)
	n.put(n.files.CRL, fresh.list(1, 2, ""))
	n.want(fresh, "", "")
	n.want(old, "1", "")
}

func TestEarlyListAppliesFullyFromItsDate(t *testing.T) {
	ca := newListCA(t, "CA", 0)
	n := startListNode(t, ca.list(1, 3, "1")+ca.list(2, -1, "2"), ca)
	n.want(ca, "12", "in the future")
	n.now = n.now.AddDate(0, 0, 1)
	n.want(ca, "2", "")
}

func TestStoredRevocationsAreNeverLostInSilence(t *testing.T) {
	ca := newListCA(t, "CA", 0)
	n := startListNode(t, ca.list(2, 2, "1"), ca)
	stored := textOf(t, n.files.Revoked)
	n.put(n.files.CRL, ca.list(1, 3, ""))

	testkit.Must(t, os.Remove(n.files.Revoked))
	testkit.Must(t, os.Mkdir(n.files.Revoked+".tmp", 0o700))
	n.want(ca, "1", "cannot be stored")
	testkit.Must(t, os.Remove(n.files.Revoked+".tmp"))
	n.findings()
	testkit.Must(t, n.restart())
	n.want(ca, "1", "is older")

	n.put(n.files.Revoked, strings.Replace(stored, `["1"]`, `["3"]`, 1))
	if err := n.restart(); !strings.Contains(fmt.Sprint(err), "is damaged") {
		t.Errorf("a start with a damaged file gets %v", err)
	}

	lists := n.files.CRL
	for _, n.files.CRL = range []string{"", lists} { // this is how an operator makes a node forget
		testkit.Must(t, n.restart())
		n.want(ca, "", "")
	}

	n.put(n.files.Revoked, stored) // as on a volume that is mounted late
	n.want(ca, "1", "is older")
}

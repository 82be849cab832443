package diagnose

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
)

// signer is a certificate with its key.
type signer struct {
	*x509.Certificate
	key ed25519.PrivateKey
}

// issue returns a CA's certificate, which a server can use too. Without a parent, it is self-signed.
func issue(name string, parent *signer) *signer {
	public, key, err := ed25519.GenerateKey(nil)
	if err != nil {
		panic(err)
	}
	s := &signer{key: key, Certificate: &x509.Certificate{
		Subject: pkix.Name{CommonName: name}, NotAfter: time.Now().AddDate(1, 0, 0), IsCA: true, BasicConstraintsValid: true,
	}}
	if parent == nil {
		parent = s
	}
	der, err := x509.CreateCertificate(rand.Reader, s.Certificate, parent.Certificate, public, parent.key)
	if err == nil {
		s.Certificate, err = x509.ParseCertificate(der)
	}
	if err != nil {
		panic(err)
	}
	return s
}

func selfSigned() [][]byte { return [][]byte{issue("OncemQ", nil).Raw} }

func poolOf(cas ...*signer) *x509.CertPool {
	pool := x509.NewCertPool()
	for _, ca := range cas {
		pool.AddCert(ca.Certificate)
	}
	return pool
}

func TestProductionCheckAsksWhetherOneClientReachesEveryNode(t *testing.T) {
	t.Parallel()
	root := issue("root", nil)
	middle := issue("middle", root)
	other := issue("other", nil)
	whole := [][]byte{issue("mq", middle).Raw, middle.Raw}
	foreign := [][]byte{issue("mq", other).Raw}
	const refused, unknown, passes = "CRITICAL a client that trusts", "UNKNOWN", "OK"
	for name, c := range map[string]struct {
		last [][]byte // the chain of mq3; the others have the whole one
		p    Production
		want string
	}{
		"one CA that is not at hand":      {last: whole, want: unknown},
		"the given CA":                    {whole, Production{CAs: poolOf(root)}, passes},
		"the wrong CA":                    {whole, Production{CAs: poolOf(other)}, refused},
		"a proxy's CA for the admin API":  {whole, Production{AdminCAs: poolOf(other)}, unknown},
		"a missing intermediate":          {whole[:1], Production{AdminCAs: poolOf(root)}, refused},
		"a self-signed one":               {last: selfSigned(), want: refused},
		"another CA":                      {foreign, Production{CAs: poolOf(root)}, refused},
		"another CA, and none is at hand": {last: foreign, want: unknown},
		"a bundle while CAs change":       {foreign, Production{CAs: poolOf(root, other)}, passes},
		"an older release":                {want: unknown},
	} {
		r := goodReports()
		r.nodes[0].Inspection.Chain = whole
		r.nodes[1].Inspection.Chain = whole
		r.nodes[2].Inspection.Chain = c.last
		c.p.Skip = []string{"backup", "disks"}
		f := c.p.survey(r.Cluster, r.nodes).judge()
		found := strings.Contains(fmt.Sprint(f.Parts), "{certificates "+c.want)
		if !found || (f.Status == adminapi.CheckCritical) != (c.want == refused) {
			t.Errorf("%s: %+v", name, f)
		}
	}
}

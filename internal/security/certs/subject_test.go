package certs

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"testing"

	"github.com/oncemq/oncemq/internal/testing/testkit"
)

func TestSubjectKeepsEveryAttributeInItsOrder(t *testing.T) {
	domain := asn1.ObjectIdentifier{0, 9, 2342, 19200300, 100, 1, 25}
	name := asn1.ObjectIdentifier{2, 5, 4, 3}
	raw, err := asn1.Marshal(pkix.RDNSequence{
		{{Type: domain, Value: "org"}},
		{{Type: domain, Value: "a,b"}},
		{{Type: name, Value: "Users"}},
		{{Type: name, Value: "shop"}},
	})
	testkit.Must(t, err)
	const want = `CN=shop,CN=Users,DC=a\,b,DC=org`
	if got := Subject(&x509.Certificate{RawSubject: raw}); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

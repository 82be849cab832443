package logins

import (
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// explain returns the report of "user test" for a token, as JSON.
func (c *secured) explain(token string) string {
	return c.run(c.nodes[0], token, "user test any --json --password-file -")
}

func TestTokensOfCommonProviders(t *testing.T) {
	t.Parallel()
	p := startProvider(t)
	roles := "oidc-roles=Admins=admin,MQ Apps=client,read=monitor"
	for i := range 17 {
		roles += fmt.Sprint(",many=r", i)
	}
	c := start(t, 1, append(p.settings(), roles, "oidc-audience=oncemq,app1", "oidc-roles-claim=groups,cognito:groups,scp",
		"oidc-user-claim=sub,appid", "oidc-client-id=console", "oidc-sign-on-parameters=audience=https://mq")...)
	cognito := func(client string) object {
		return object{"aud": nil, "token_use": "access", "client_id": client, "cognito:groups": []string{"Admins"}}
	}
	for _, x := range []struct {
		claims object
		want   string
	}{
		{object{"iss": p.URL + "/services/trust", "sub": nil, "appid": "adfs", "groups": "Admins"}, `"oidc:adfs"`},
		{object{"groups": "Printer Admins"}, "gives none of its groups a role"},
		{object{"groups": "MQ Apps", "aud": []string{"other", "app1"}}, `"roles":["client"]`},
		{object{"scp": "openid read"}, `"roles":["monitor"]`},
		{cognito("app1"), `"roles":["admin"]`},
		{cognito("app2"), "expected audience"},
		{object{"aud": "payroll", "token_use": "access", "client_id": "app1", "groups": "Admins"}, "expected audience"},
		{object{"_claim_names": object{"groups": "src1"}, "_claim_sources": object{"src1": object{}}}, "group overage"},
		{object{"groups": "many"}, "too many roles"},
	} {
		c.want(c.explain(p.token(time.Hour, x.claims)), x.want)
	}
	c.want(c.http(http.MethodPost, "/api/v1/session/sign-on", `{"redirect": "https://mq/console/"}`),
		"audience=https%3A%2F%2Fmq")
}

func TestIssuersCannotSpeakForEachOther(t *testing.T) {
	t.Parallel()
	const issuer, account = "kubernetes/serviceaccount", "system:serviceaccount:shop:worker"
	people := startProvider(t)
	pods := startProvider(t)
	folder := t.TempDir()
	publish := func() {
		der, err := x509.MarshalPKIXPublicKey(pods.key.Load().Public())
		testkit.Must(t, err)
		text := pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: der})
		testkit.Must(t, os.WriteFile(filepath.Join(folder, "k8s.keys"), text, 0o600))
	}
	publish()
	c := start(t, 1, append(people.settings(), "oidc-issuer="+people.URL+",k8s="+issuer, "oidc-keys="+folder,
		"oidc-roles-claim=groups,k8s=kubernetes.io.namespace", "oidc-roles=*=monitor,ops=admin,k8s:shop=client")...)
	pod := func(signer *provider, namespace string) string {
		return signer.token(time.Hour, object{"iss": issuer, "sub": account, "kubernetes.io": object{"namespace": namespace}})
	}
	c.want(c.explain(pod(pods, "shop")), `"oidc:k8s:`+account, `"roles":["client"]`)
	c.want(c.explain(pod(pods, "ops")), "gives none of its groups a role")
	c.want(c.explain(pod(people, "shop")), "no key of the provider has signed it")
	c.want(c.explain(pods.token(time.Hour, object{"iss": people.URL})), "no key of the provider has signed it")
	c.want(c.explain(people.token(time.Hour, object{"sub": "k8s:" + account})), "the name of another issuer")
	c.want(c.explain(people.token(time.Hour, object{"groups": "k8s:shop"})), `"roles":["monitor"]`)

	pods.rotate()
	publish()
	open := c.connect(fixed(pod(pods, "shop")))
	c.reload(people.settings()...)
	c.await("the end of the removed issuer's connection", func() bool { return open.losses.Load() > 0 })
}

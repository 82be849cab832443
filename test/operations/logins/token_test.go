package logins

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// provider publishes one signing key, and issues the tokens that a real provider would not.
type provider struct {
	*httptest.Server
	key  atomic.Pointer[ed25519.PrivateKey]
	down atomic.Bool
}

type object = map[string]any

var base64URL = base64.RawURLEncoding.EncodeToString

func encode(o object) string {
	text, _ := json.Marshal(o) // it has only strings and numbers
	return base64URL(text)
}

func startProvider(t *testing.T) *provider {
	p := &provider{}
	p.rotate()
	p.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if p.down.Load() {
			w.WriteHeader(http.StatusBadGateway)
			return
		}
		public := base64URL((*p.key.Load())[32:])
		_ = json.NewEncoder(w).Encode(object{ // both the discovery document and the key set
			"access_token_issuer": p.URL + "/services/trust", "authorization_endpoint": p.URL + "/authorize",
			"issuer": p.URL, "jwks_uri": p.URL, "keys": []object{{"kty": "OKP", "crv": "Ed25519", "x": public, "kid": public}},
		})
	}))
	t.Cleanup(p.Close)
	return p
}

func (p *provider) rotate() {
	p.key.Store(new(ed25519.NewKeyFromSeed([]byte(rand.Text() + rand.Text())[:32])))
}

func (p *provider) settings() []string {
	return []string{
		"oidc-issuer=" + p.URL, "oidc-audience=oncemq", "oidc-roles-claim=realm.roles", "oidc-roles=apps=client,ops=admin",
		"login-recheck=1s",
	}
}

// token returns a token of several kilobytes, with some claims replaced.
func (p *provider) token(life time.Duration, changes object) string {
	key := *p.key.Load()
	claims := object{
		"iss": p.URL, "aud": "oncemq", "sub": "shop", "iat": time.Now().Unix(), "exp": time.Now().Add(life).Unix(),
		"realm": object{"roles": []string{"apps", "ops"}}, "padding": strings.Repeat("x", 2000),
	}
	maps.Copy(claims, changes)
	signed := encode(object{"alg": "EdDSA", "kid": base64URL(key[32:])}) + "." + encode(claims)
	return signed + "." + base64URL(ed25519.Sign(key, []byte(signed)))
}

func fixed(token string) oncemq.Config {
	return oncemq.Config{Token: func(context.Context) (string, error) { return token, nil }}
}

func TestOnlyValidTokensLogIn(t *testing.T) {
	t.Parallel()
	p := startProvider(t)
	c := start(t, 1, p.settings()...)
	valid := p.token(time.Hour, nil)
	parts, other := strings.Split(valid, "."), strings.Split(p.token(time.Hour, object{"sub": "other"}), ".")
	for name, token := range map[string]string{
		"expired":        p.token(-time.Minute, nil),
		"unsigned":       encode(object{"alg": "none"}) + "." + parts[1] + ".",
		"wrong audience": p.token(time.Hour, object{"aud": "payroll"}),
		"wrong issuer":   p.token(time.Hour, object{"iss": "https://other.test"}),
		"altered":        parts[0] + "." + other[1] + "." + parts[2],
		"without roles":  p.token(time.Hour, object{"sub": "other", "realm": nil}),
	} {
		c.want(name+": "+c.try(fixed(token)), denied)
		c.want(name+": "+c.try(plain("any", token)), denied)
		c.want(name+": "+c.run(c.nodes[0], token, "user ls --admin-token-file -"), "the token is not valid")
		t.Logf("%s: refused by XOAUTH2, PLAIN and the admin API", name)
	}
	c.want(c.try(fixed(valid))+c.try(plain("admin", valid)), "okok")
	c.want(c.stomp("any", valid), "CONNECTED")
	c.want(c.run(c.nodes[0], valid, "user ls --admin-token-file -"), "oidc:shop")
	c.want(c.run(c.nodes[0], valid, "user test any --password-file -"), "user      oidc:shop\nroles     admin, client")

	p.down.Store(true)
	c.awaitAudit("cannot be rechecked")
	p.rotate()
	c.reload(p.settings()...)
	c.want(c.try(fixed(valid)), "ok")
	c.want(c.try(fixed(p.token(time.Hour, nil))), later)
	p.down.Store(false)
	c.want(c.try(fixed(p.token(time.Hour, nil))), "ok")
	c.want(c.try(fixed(valid)), denied)

	open := c.connect(fixed(p.token(time.Hour, nil)))
	c.reload(append(p.settings(), "oidc-roles=apps=client")...)
	c.await("the end of the connection", func() bool { return open.losses.Load() > 0 })
}

func withGroups(groups ...string) object { return object{"realm": object{"roles": groups}} }

func TestEachTokenHasOnlyItsOwnRoles(t *testing.T) {
	t.Parallel()
	p := startProvider(t)
	c := start(t, 1, append(p.settings(), "oidc-roles=read=monitor,ops=admin")...)
	addUser := func(token string) string {
		return c.run(c.nodes[0], token, "user add --no-password --admin-token-file - "+rand.Text())
	}
	older := withGroups("read") // so that the user's stored roles stay those of the strong token
	older["iat"] = time.Now().Add(-time.Minute).Unix()
	weak := p.token(time.Hour, older)
	strong := p.token(time.Hour, withGroups("read", "ops"))
	reader := c.connect(fixed(weak))
	writer := c.connect(fixed(strong))
	c.want(addUser(strong), "created")
	_, err := reader.Sender(c.ctx, "orders")
	c.want(fmt.Sprint(err), "lacks the send permission")
	c.want(addUser(weak), "lacks the manage permission")

	c.want(c.try(fixed(p.token(time.Hour, withGroups("read")))), "ok")
	c.want(c.try(fixed(p.token(time.Hour, withGroups()))), denied)
	writer.commitUntil(func() bool { return true })
	if writer.losses.Load() > 0 {
		t.Error("a weaker token has closed the connection of a stronger one")
	}

	c.reload(append(p.settings(), "oidc-roles=read=monitor")...)
	c.want(addUser(strong), "lacks the manage permission")
}

// shortLife is that of a token that expires during a test. A client renews it after half of that time, so it may stall
// for the other half.
const shortLife = 20 * time.Second

func TestRenewalWithFewerRolesDoesNotKeepTheOldOnes(t *testing.T) {
	t.Parallel()
	p := startProvider(t)
	c := start(t, 1, p.settings()...)
	var demoted atomic.Bool
	a := c.connect(oncemq.Config{Token: func(context.Context) (string, error) {
		if demoted.Load() {
			return p.token(time.Hour, withGroups("apps")), nil
		}
		return p.token(shortLife, nil), nil
	}})
	demoted.Store(true)
	c.await("the end of the connection", func() bool { return a.losses.Load() > 0 })
	c.awaitAudit("the new access token gives other roles")
}

func TestExpiryEndsOnlyConnectionsThatDoNotRenew(t *testing.T) {
	t.Parallel()
	p := startProvider(t)
	c := start(t, 1, p.settings()...)
	c.want(c.try(fixed(p.token(time.Hour, nil))), "ok") // the node now knows the key
	issue := func() string { return p.token(shortLife, nil) }
	renewing := c.connect(oncemq.Config{Token: func(context.Context) (string, error) { return issue(), nil }})
	out, err := renewing.Sender(c.ctx, "orders")
	testkit.Must(t, err)
	tx, err := renewing.Begin(c.ctx)
	testkit.Must(t, err)
	testkit.Must(t, tx.Send(c.ctx, out, oncemq.NewText("order")))

	expiring := c.connect(oncemq.Config{Token: firstOnly(issue)})
	c.await("the end of the connection that does not renew", func() bool { return expiring.losses.Load() > 0 })
	testkit.Must(t, tx.Commit(c.ctx))
	if renewing.losses.Load() > 0 {
		t.Error("the connection that renews has ended too")
	}
}

// firstOnly returns a source that never renews its token.
func firstOnly(issue func() string) func(context.Context) (string, error) {
	token := sync.OnceValue(issue)
	return func(context.Context) (string, error) { return token(), nil }
}

package logins

import (
	"context"
	"crypto/ed25519"
	"encoding/base64"
	"encoding/json"
	"errors"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/security/auth"
	"github.com/oncemq/oncemq/internal/security/openid"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

type object = map[string]any

const discoveryPath, keysPath, tokenPath = "/.well-known/openid-configuration", "/keys", "/token"

var base64URL = base64.RawURLEncoding.EncodeToString

// withProvider is a service on a node without a majority, and its identity provider.
type withProvider struct {
	*Service
	t        *testing.T
	url      string
	key      ed25519.PrivateKey
	handlers sync.Map // of http.HandlerFunc, by path
}

type noMajority struct{ Replica }

func (noMajority) Read(context.Context, func(*state.View)) error { return errors.New("no majority") }

func answer(status int, body object) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(status)
		_ = json.NewEncoder(w).Encode(body) // the node may have hung up
	}
}

func hangUp(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }

func startProvider(t *testing.T) *withProvider {
	p := &withProvider{t: t, key: ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		handler, _ := p.handlers.Load(r.URL.Path)
		handler.(http.HandlerFunc)(w, r)
	}))
	t.Cleanup(server.Close)
	p.url = server.URL
	p.serve(discoveryPath, answer(200, object{
		"issuer": p.url, "jwks_uri": p.url + keysPath, "token_endpoint": p.url + tokenPath,
	}))
	p.serve(keysPath, answer(200, object{"keys": []object{{"kty": "OKP", "crv": "Ed25519", "x": base64URL(p.key[32:])}}}))
	provider, err := openid.New(openid.Config{
		Issuer: p.url, Audiences: []string{"mq"}, UserClaims: []string{"sub"}, RolesClaims: []string{"groups"},
		ClientID: "console",
	})
	testkit.Must(t, err)
	set := &Settings{
		Providers: openid.Providers{provider}, OIDCRoles: map[string][]string{"ops": {"admin"}, "staff": {"monitor"}},
	}
	p.Service = New(func() *Settings { return set }, nil, slog.New(slog.DiscardHandler))
	p.Replica = noMajority{}
	testkit.Must(t, p.round())
	return p
}

func (p *withProvider) serve(path string, handler http.HandlerFunc) { p.handlers.Store(path, handler) }

func (p *withProvider) round() error { return p.recheckTokens(p.t.Context(), p.Settings()) }

func (p *withProvider) token(changes object) string {
	claims := object{"iss": p.url, "aud": "mq", "sub": "anna", "groups": "ops", "exp": time.Now().Add(time.Hour).Unix()}
	maps.Copy(claims, changes)
	text, err := json.Marshal(claims)
	testkit.Must(p.t, err)
	signed := base64URL([]byte(`{"alg":"EdDSA"}`)) + "." + base64URL(text)
	return signed + "." + base64URL(ed25519.Sign(p.key, []byte(signed)))
}

func (p *withProvider) present(ctx context.Context, claims object) (Identity, error) {
	return p.Test(ctx, Attempt{Secret: auth.Password(p.token(claims))}, auth.NoTrace)
}

// holdExpired holds a login whose token has expired. With a refresh token, it is a single sign-on.
func (p *withProvider) holdExpired(refresh auth.Password) (current func() Identity) {
	id, err := p.present(p.t.Context(), nil)
	testkit.Must(p.t, err)
	id.token.Expires = time.Time{}
	id.refresh = refresh
	return p.Hold(p.t.Context(), id, func(string) {})
}

func TestOnlyAnOutageKeepsASignOnThatIsNotRenewed(t *testing.T) {
	refusals := map[string]http.HandlerFunc{
		"client is disabled": answer(401, object{"error": "invalid_client"}),
		"error with 200":     answer(200, object{"error": "access_denied"}),
		"refusal with 500":   answer(500, object{"error": "invalid_grant"}),
		"no token":           answer(200, nil),
		"forbidden":          answer(403, nil),
		"realm is gone":      answer(404, nil),
		"rate limit":         answer(429, object{"error": "temporarily_unavailable"}),
	}
	for _, code := range []string{
		// RFC 6749, section 5.2.
		"invalid_request", "invalid_client", "invalid_grant", "unauthorized_client", "unsupported_grant_type",
		"invalid_scope",
		// Microsoft's further codes for its token endpoint.
		"interaction_required", "consent_required", "invalid_resource",
		// Section 8.5 allows others.
		"mfa_required",
	} {
		refusals[code] = answer(400, object{"error": code})
	}
	outages := map[string]http.HandlerFunc{
		"no answer":   hangUp,
		"bad gateway": answer(502, nil),
		"own fault":   answer(500, object{"error": "unknown_error"}),
		"too busy":    answer(400, object{"error": "temporarily_unavailable"}),
	}
	for down, answers := range map[bool]map[string]http.HandlerFunc{false: refusals, true: outages} {
		for name, handler := range answers {
			p := startProvider(t)
			p.holdExpired("refresh")
			p.serve(tokenPath, handler)
			err := p.round()
			if stays := len(p.holds) > 0; stays != down || (err != nil) != down {
				t.Errorf("%s: the session stays: %v; the round reports %v", name, stays, err)
			}
		}
	}
}

func TestOnlyAnOutageKeepsAConnectionWithAnExpiredToken(t *testing.T) {
	for _, path := range []string{discoveryPath, keysPath} {
		for status, down := range map[int]bool{200: false, 403: false, 404: false, 429: false, 500: true, 503: true} {
			p := startProvider(t)
			p.holdExpired("")
			p.serve(path, answer(status, nil))
			err := errors.Join(p.round(), p.round())
			if stays := len(p.holds) > 0; stays != down || err == nil {
				t.Errorf("%s answers %d: the connection stays: %v; the rounds report %v", path, status, stays, err)
			}
		}
	}
}

func TestCallerWhoHangsUpDoesNotMakeTheProviderDown(t *testing.T) {
	p := startProvider(t)
	held := p.holdExpired("")()
	ctx, giveUp := context.WithCancel(t.Context())
	p.serve(keysPath, func(_ http.ResponseWriter, r *http.Request) {
		giveUp()
		<-r.Context().Done()
	})
	p.key = ed25519.NewKeyFromSeed(p.key[32:])
	_, err := p.present(ctx, nil)
	if down := p.Settings().Providers.Down(held.token); down || !errors.Is(err, auth.ErrLater) {
		t.Errorf("the provider counts as down: %v; the caller got %v", down, err)
	}
}

func TestRenewalWaitsForNeitherVisitorsNorAMajority(t *testing.T) {
	p := startProvider(t)
	current := p.holdExpired("first")
	for range maxAdmitted {
		p.signOns.admitted <- struct{}{}
	}
	p.serve(tokenPath, answer(200, object{"access_token": p.token(object{"groups": "staff"}), "refresh_token": "second"}))
	testkit.Must(t, p.round())
	if id := current(); len(p.holds) != 1 || !slices.Equal(id.Roles, []string{"monitor"}) || id.refresh != "second" {
		t.Errorf("%d sessions, with the roles %v and the refresh token %s", len(p.holds), id.Roles, string(id.refresh))
	}
}

func TestTokensForOtherPurposesDoNotLogIn(t *testing.T) {
	p := startProvider(t)
	const logout = "http://schemas.openid.net/event/backchannel-logout"
	for source, x := range map[string]struct{ access, other object }{
		"Cognito":             {object{"token_use": "access"}, object{"token_use": "id"}},
		"Keycloak":            {object{"typ": "Bearer", "nonce": "n"}, object{"typ": "ID"}},
		"Keycloak's refresh":  {object{"typ": "Bearer"}, object{"typ": "Refresh"}},
		"Entra v1":            {object{"tid": "t", "uti": "u", "appid": "a"}, object{"tid": "t", "uti": "u"}},
		"Entra v2":            {object{"tid": "t", "uti": "u", "azp": "a"}, object{"tid": "t", "uti": "u", "nonce": "n"}},
		"back-channel logout": {object{"at_hash": "h"}, object{"events": object{logout: object{}}}},
	} {
		_, err := p.present(t.Context(), x.access)
		_, refusal := p.present(t.Context(), x.other)
		if err != nil || !errors.Is(refusal, auth.ErrDenied) {
			t.Errorf("%s: the access token gets %v, and the other %v", source, err, refusal)
		}
	}
}

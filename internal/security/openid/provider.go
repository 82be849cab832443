// Package openid verifies the access tokens of an OpenID Connect provider, and gets tokens for the console by the
// authorization code flow with PKCE.
//
// Errors wrap auth.ErrDenied if a token or grant is certainly invalid, and otherwise auth.ErrLater. They never contain
// a token. The package knows nothing of roles or the cluster.
package openid

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"github.com/go-jose/go-jose/v4"
	"golang.org/x/oauth2"

	"github.com/oncemq/oncemq/internal/security/auth"
)

const (
	// requestTimeout limits each request to the provider, and maxKeySet the size of its keys in bytes.
	requestTimeout = 4 * time.Second
	maxKeySet      = 1 << 20
	// refreshGap is the shortest time between two fetches of the keys, however many unknown keys clients name.
	refreshGap = time.Second
)

// Config describes a provider.
type Config struct {
	// Issuer is its URL, and Audience the value that a token's aud claim must include.
	Issuer, Audience string
	TLS              *tls.Config
	// UserClaim names the user, and RolesClaim lists its groups. A dot leads into a nested object.
	UserClaim, RolesClaim string
	// ClientID, ClientSecret and Scopes are for the console. The secret is empty for a public client.
	ClientID     string
	ClientSecret auth.Password
	Scopes       []string
}

// Provider is safe for concurrent use. It starts no goroutine, and makes no request until it is used.
type Provider struct {
	cfg    Config
	client *http.Client
	known  atomic.Pointer[metadata] // nil until the provider has answered
	down   atomic.Bool              // the latest fetch has failed

	turn    chan struct{} // holds a value during a fetch, and guards the fields below
	fetched time.Time     // when the latest fetch began
	failure error
}

// metadata is what the provider publishes.
type metadata struct {
	endpoint oauth2.Endpoint
	keys     jose.JSONWebKeySet
}

// New returns the provider that cfg describes.
func New(cfg Config) *Provider {
	transport := &http.Transport{Proxy: http.ProxyFromEnvironment, TLSClientConfig: cfg.TLS, DisableKeepAlives: true}
	return &Provider{
		cfg: cfg, client: &http.Client{Transport: transport, Timeout: requestTimeout}, turn: make(chan struct{}, 1),
	}
}

// Inherit takes over the keys of the provider that p replaces, if that has the same issuer, so that a reload during an
// outage refuses no valid token. Either may be nil.
func (p *Provider) Inherit(old *Provider) {
	if p != nil && old != nil && p.cfg.Issuer == old.cfg.Issuer {
		p.known.Store(old.known.Load())
		p.down.Store(old.down.Load())
	}
}

// Refresh fetches the provider's endpoints and signing keys. After a failure the old ones stay in use. Concurrent calls
// share a fetch that began after them.
func (p *Provider) Refresh(ctx context.Context) error {
	asked := time.Now()
	select {
	case p.turn <- struct{}{}:
	case <-ctx.Done():
		return unavailable(ctx.Err())
	}
	defer func() { <-p.turn }()
	if p.fetched.After(asked) {
		return p.failure
	}
	select {
	case <-time.After(time.Until(p.fetched.Add(refreshGap))):
	case <-ctx.Done():
		return unavailable(ctx.Err())
	}
	p.fetched, p.failure = time.Now(), nil
	if err := p.fetch(ctx); err != nil {
		p.failure = unavailable(err)
	}
	p.down.Store(p.failure != nil)
	return p.failure
}

func unavailable(err error) error {
	return fmt.Errorf("%w: the identity provider failed: %.300s", auth.ErrLater, err.Error())
}

func (p *Provider) fetch(ctx context.Context) error {
	discovered, err := oidc.NewProvider(oidc.ClientContext(ctx, p.client), p.cfg.Issuer)
	if err != nil {
		return err
	}
	var where struct {
		Keys string `json:"jwks_uri"`
	}
	if err := discovered.Claims(&where); err != nil {
		return err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, where.Keys, nil)
	if err != nil {
		return err
	}
	response, err := p.client.Do(request)
	if err != nil {
		return err
	}
	defer func() { _ = response.Body.Close() }() // it is only read
	var set struct{ Keys []json.RawMessage }
	_ = json.NewDecoder(io.LimitReader(response.Body, maxKeySet)).Decode(&set) // a failure leaves no keys
	m := &metadata{endpoint: discovered.Endpoint()}
	for _, text := range set.Keys {
		var key jose.JSONWebKey
		if key.UnmarshalJSON(text) == nil && key.IsPublic() && key.Use != "enc" { // others may be of unknown types
			m.keys.Keys = append(m.keys.Keys, key)
		}
	}
	if len(m.keys.Keys) == 0 {
		return errors.New(where.Keys + " has no signing keys: " + response.Status)
	}
	p.known.Store(m)
	return nil
}

// Package openid verifies the access tokens of OpenID Connect providers, and gets tokens for the console by the
// authorization code flow with PKCE.
//
// Errors wrap auth.ErrDenied if a token or grant is certainly invalid, and otherwise auth.ErrLater. They never contain
// a token. The package knows nothing of roles or the cluster.
package openid

import (
	"context"
	"crypto/tls"
	"fmt"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"github.com/go-jose/go-jose/v4"
	"golang.org/x/oauth2"

	"github.com/oncemq/oncemq/internal/input"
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
	// Name, unless empty, keeps its users and groups apart from those of other providers: they begin with "NAME:".
	Name string
	// Issuer is its URL. A token must be for one of the Audiences.
	Issuer    string
	Audiences []string
	// KeysFile, unless empty, has its signing keys, and the provider is then never contacted.
	KeysFile string
	TLS      *tls.Config
	// The first of UserClaims that a token has names the user. All RolesClaims list its groups. A dot leads into a nested
	// object.
	UserClaims, RolesClaims []string
	// ClientID, ClientSecret and Scopes are for the console. The secret is empty for a public client.
	ClientID     string
	ClientSecret auth.Password
	Scopes       []string
	// Parameters are added to the console's authorization request.
	Parameters map[string]string
}

// Provider is safe for concurrent use. It starts no goroutine, and makes no request until it is used.
type Provider struct {
	cfg    Config
	client *http.Client
	known  atomic.Pointer[metadata] // nil until the provider has answered
	down   atomic.Bool              // the latest request for its keys has failed

	turn    chan struct{} // holds a value during a fetch, and guards the fields below
	fetched time.Time     // when the latest fetch began
	failure error
}

// metadata is what the provider publishes.
type metadata struct {
	endpoint oauth2.Endpoint
	keys     jose.JSONWebKeySet
	// tokenIssuer is the claim iss of access tokens, if that is not the issuer's URL, as with AD FS.
	tokenIssuer string
}

// New returns the provider that cfg describes. It fails only if Config.KeysFile has no usable keys.
func New(cfg Config) (*Provider, error) {
	transport := &http.Transport{Proxy: http.ProxyFromEnvironment, TLSClientConfig: cfg.TLS, DisableKeepAlives: true}
	p := &Provider{
		cfg: cfg, client: &http.Client{Transport: transport, Timeout: requestTimeout}, turn: make(chan struct{}, 1),
	}
	if cfg.KeysFile != "" {
		return p, p.readKeys()
	}
	return p, nil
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
	p.down.Store(p.failure != nil && p.cfg.KeysFile == "")
	return p.failure
}

func unavailable(err error) error {
	return fmt.Errorf("%w: the identity provider failed: %.300s", auth.ErrLater, err.Error())
}

func (p *Provider) fetch(ctx context.Context) error {
	if p.cfg.KeysFile != "" {
		return p.readKeys()
	}
	discovered, err := oidc.NewProvider(oidc.ClientContext(ctx, p.client), p.cfg.Issuer)
	if err != nil {
		return err
	}
	var where struct {
		Keys        string `json:"jwks_uri"`
		TokenIssuer string `json:"access_token_issuer"`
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
	defer func() { _ = response.Body.Close() }()     // it is only read
	text, _ := input.Bytes(response.Body, maxKeySet) // a failure leaves no keys
	keys := parseKeySet(text)
	if len(keys.Keys) == 0 {
		return fmt.Errorf("%s has no signing keys: %s", where.Keys, response.Status)
	}
	p.known.Store(&metadata{endpoint: discovered.Endpoint(), keys: keys, tokenIssuer: where.TokenIssuer})
	return nil
}

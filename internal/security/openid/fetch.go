package openid

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"golang.org/x/oauth2"

	"github.com/oncemq/oncemq/internal/security/auth"
)

// maxDocument limits the size of a provider's description, and that of its keys, in bytes.
const maxDocument = 1 << 20

// ErrDown means that a provider gives no answer, or reports a fault of its own. Nothing else lets a login outlast its
// token. It wraps auth.ErrLater.
var ErrDown = fmt.Errorf("%w: the identity provider is down", auth.ErrLater)

func outage(err error) error { return fmt.Errorf("%w: %.300s", ErrDown, err.Error()) }

func unavailable(err error) error {
	return fmt.Errorf("%w: the identity provider failed: %.300s", auth.ErrLater, err.Error())
}

// isOutage reports whether an HTTP status shows that a provider is down. A rate limit (429) does not, because anyone
// can make the node use it up.
func isOutage(status int) bool {
	return status >= http.StatusInternalServerError || status == http.StatusRequestTimeout
}

// fetch replaces the provider's endpoints and signing keys. After a failure the old ones stay in use.
func (p *Provider) fetch(ctx context.Context) error {
	if p.cfg.KeysFile != "" {
		if err := p.readKeys(); err != nil {
			return unavailable(err)
		}
		return nil
	}
	d, err := p.discover(ctx)
	if err != nil {
		return err
	}
	asked := time.Now()
	text, err := p.get(ctx, d.JWKSURL)
	if err != nil {
		return err
	}
	keys := parseKeySet(text)
	if len(keys.Keys) == 0 {
		return unavailable(fmt.Errorf("%s has no signing keys", d.JWKSURL))
	}
	endpoint := oauth2.Endpoint{AuthURL: d.AuthURL, TokenURL: d.TokenURL}
	p.learn(&metadata{asOf: asked, endpoint: endpoint, keys: keys, tokenIssuer: d.TokenIssuer})
	return nil
}

// learn stores m unless a later fetch has finished first, so that a withdrawn key does not come back.
func (p *Provider) learn(m *metadata) {
	for {
		old := p.known.Load()
		if (old != nil && old.asOf.After(m.asOf)) || p.known.CompareAndSwap(old, m) {
			return
		}
	}
}

// description is a provider's document of OpenID Connect Discovery.
type description struct {
	IssuerURL   string `json:"issuer"`
	AuthURL     string `json:"authorization_endpoint"`
	TokenURL    string `json:"token_endpoint"`
	JWKSURL     string `json:"jwks_uri"`
	TokenIssuer string `json:"access_token_issuer"`
}

// discover does not use the library's discovery, whose errors do not tell an outage from a refusal.
func (p *Provider) discover(ctx context.Context) (d description, err error) {
	url := strings.TrimSuffix(p.cfg.Issuer, "/") + "/.well-known/openid-configuration"
	text, err := p.get(ctx, url)
	if err != nil {
		return d, err
	}
	if json.Unmarshal(text, &d) != nil || d.JWKSURL == "" {
		return d, unavailable(fmt.Errorf("%s is not a JSON object with jwks_uri", url))
	}
	if d.IssuerURL != p.cfg.Issuer {
		return d, unavailable(fmt.Errorf("it calls itself %q, which oidc-issuer must match exactly", d.IssuerURL))
	}
	return d, nil
}

func (p *Provider) get(ctx context.Context, url string) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, unavailable(err)
	}
	response, err := p.client.Do(request)
	if err != nil {
		return nil, outage(err)
	}
	defer func() { _ = response.Body.Close() }() // it is only read
	switch answer := fmt.Errorf("%s answers %s", url, response.Status); {
	case isOutage(response.StatusCode):
		return nil, outage(answer)
	case response.StatusCode != http.StatusOK:
		return nil, unavailable(answer)
	}
	text, err := io.ReadAll(io.LimitReader(response.Body, maxDocument))
	if err != nil {
		return nil, outage(err)
	}
	return text, nil
}

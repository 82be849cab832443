package openid

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"github.com/go-jose/go-jose/v4"

	"github.com/oncemq/oncemq/internal/security/auth"
)

// algorithms are those with public keys. Read only.
var algorithms = []string{
	oidc.RS256, oidc.RS384, oidc.RS512, oidc.PS256, oidc.PS384, oidc.PS512, oidc.ES256, oidc.ES384, oidc.ES512, oidc.EdDSA,
}

// Claims are the contents of a valid token.
type Claims struct {
	User            string
	Groups          []string
	Issued, Expires time.Time
}

// Verify checks a token's signature, issuer, audience and expiry. It asks the provider only for a key that it does not
// know. If renews is set, or the provider is down, an expired token is reported with auth.ErrLater.
func (p *Provider) Verify(ctx context.Context, token auth.Password, renews bool, note auth.Trace) (Claims, error) {
	keys := &keySet{p: p}
	verifier := oidc.NewVerifier(p.cfg.Issuer, keys,
		&oidc.Config{ClientID: p.cfg.Audience, SupportedSigningAlgs: algorithms})
	verified, err := verifier.Verify(ctx, string(token))
	var all map[string]any
	if err == nil {
		err = verified.Claims(&all)
	}
	switch _, expired := errors.AsType[*oidc.TokenExpiredError](err); {
	case keys.failure != nil:
		return Claims{}, keys.failure
	case expired && (renews || p.down.Load()):
		return Claims{}, fmt.Errorf("%w: %w", auth.ErrLater, err)
	case err != nil:
		return Claims{}, fmt.Errorf("%w: the token is not valid: %.300s", auth.ErrDenied, err.Error())
	}
	note("token", "signed by %s for %s, valid until %s", p.cfg.Issuer, p.cfg.Audience,
		verified.Expiry.UTC().Format(time.RFC3339))
	c := Claims{Groups: texts(claim(all, p.cfg.RolesClaim)), Issued: verified.IssuedAt, Expires: verified.Expiry}
	if c.User, _ = claim(all, p.cfg.UserClaim).(string); c.User == "" {
		return Claims{}, fmt.Errorf("%w: the token has no claim %q with a name", auth.ErrDenied, p.cfg.UserClaim)
	}
	if p.cfg.UserClaim == "email" && all["email_verified"] != true {
		return Claims{}, fmt.Errorf("%w: the token's e-mail address is not verified", auth.ErrDenied)
	}
	if c.Issued.IsZero() {
		c.Issued = time.Now()
	}
	note("groups", "%s, from the claim %s", cmp.Or(strings.Join(c.Groups, ", "), "none"), p.cfg.RolesClaim)
	return c, nil
}

// claim returns the value at a path, or nil. A claim's own name may contain dots, as a URL does.
func claim(object map[string]any, path string) any {
	if value, ok := object[path]; ok {
		return value
	}
	for i := range len(path) {
		if inner, ok := object[path[:i]].(map[string]any); ok && path[i] == '.' {
			return claim(inner, path[i+1:])
		}
	}
	return nil
}

// texts returns the strings of a list, or the words of a string such as the claim scope.
func texts(value any) (all []string) {
	if text, ok := value.(string); ok {
		return strings.Fields(text)
	}
	list, _ := value.([]any)
	for _, item := range list {
		if text, ok := item.(string); ok {
			all = append(all, text)
		}
	}
	return all
}

// keySet serves one verification. Unlike the library's, it tells an outage from a bad signature, limits its requests
// and forgets withdrawn keys.
type keySet struct {
	p       *Provider
	failure error // why the keys could not be fetched
}

// VerifySignature implements oidc.KeySet.
func (k *keySet) VerifySignature(ctx context.Context, token string) ([]byte, error) {
	var allowed []jose.SignatureAlgorithm
	for _, name := range algorithms {
		allowed = append(allowed, jose.SignatureAlgorithm(name))
	}
	signed, err := jose.ParseSignedCompact(token, allowed)
	if err != nil {
		return nil, err
	}
	id := signed.Signatures[0].Header.KeyID
	if m := k.p.known.Load(); m == nil || id != "" && len(m.keys.Key(id)) == 0 {
		if k.failure = k.p.Refresh(ctx); k.failure != nil {
			return nil, k.failure
		}
	}
	for _, key := range k.p.known.Load().keys.Keys {
		if id != "" && id != key.KeyID {
			continue
		}
		if payload, err := signed.Verify(key); err == nil {
			return payload, nil
		}
	}
	return nil, errors.New("no key of the provider has signed it")
}

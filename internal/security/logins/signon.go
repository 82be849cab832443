package logins

import (
	"context"
	"fmt"

	"github.com/oncemq/oncemq/internal/security/auth"
	"github.com/oncemq/oncemq/internal/security/openid"
)

// SignOn finishes a single sign-on that [openid.Provider.Begin] has started. Its errors are those of LogIn.
func (s *Service) SignOn(ctx context.Context, redirect, code, verifier string) (Identity, error) {
	return s.exchange(ctx, func(ctx context.Context, p *openid.Provider) (openid.Grant, error) {
		return p.Finish(ctx, redirect, code, verifier)
	})
}

// exchange logs in with the access token that get obtains. The result keeps the refresh token also after a failure,
// because the provider may have replaced the old one.
func (s *Service) exchange(
	ctx context.Context, get func(context.Context, *openid.Provider) (openid.Grant, error),
) (id Identity, err error) {
	set := s.Settings()
	id.Source = "oidc"
	provider := set.Providers.ForSignOn()
	if provider == nil {
		return id, fmt.Errorf("%w: single sign-on needs the setting oidc-client-id", auth.ErrDenied)
	}
	var grant openid.Grant
	if err = s.signOns.pass(ctx, func(ctx context.Context) (err error) {
		grant, err = get(ctx, provider)
		return err
	}); err != nil {
		return id, err
	}
	if id, err = s.verify(ctx, set, Attempt{Secret: grant.Access}, auth.NoTrace); err == nil {
		err = s.admit(ctx, &id)
	}
	id.refresh = grant.Refresh
	return id, err
}

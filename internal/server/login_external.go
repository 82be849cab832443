package server

import (
	"context"
	"errors"
	"fmt"

	"github.com/oncemq/oncemq/internal/protocol"
	"github.com/oncemq/oncemq/internal/security/auth"
	"github.com/oncemq/oncemq/internal/security/logins"
)

// Token implements protocol.TokenLogin.
func (x *attempt) Token(ctx context.Context, b auth.Bearer) error {
	if !x.methods.Token {
		return protocol.ErrMethod
	}
	err := x.logInExternal(ctx, logins.Attempt{Secret: b.Token, Lease: b.Lease, Renews: b.Renews})
	if errors.Is(err, logins.ErrLocal) {
		return fmt.Errorf("%w: the response has no JSON Web Token", auth.ErrDenied)
	}
	return err
}

// logInExternal returns logins.ErrLocal if the attempt is for a local user.
func (x *attempt) logInExternal(ctx context.Context, a logins.Attempt) (err error) {
	a.Host = x.c.host
	x.external, err = x.c.s.cfg.Logins.LogIn(ctx, a)
	x.user = x.external.Name
	if err == nil {
		x.principal = x.external.Name
	}
	return err
}

// holdLogin closes the connection when an external user's source withdraws the login, or a local user's password ends.
func (c *conn) holdLogin(ctx context.Context, login *attempt) {
	switch {
	case login.external.Source != "":
		c.s.cfg.Logins.Hold(ctx, login.external, c.revoke)
	case login.password != 0 && !login.guest:
		c.s.cfg.Logins.HoldPassword(ctx, login.principal, login.password, c.revoke)
	}
}

// revoke ends a connection whose credential is no longer valid.
func (c *conn) revoke(reason string) {
	c.s.mu.Lock()
	defer c.s.mu.Unlock()
	c.s.tellToEnd(c, reason, false)
}

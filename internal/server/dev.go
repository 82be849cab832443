package server

import (
	"context"
	"time"

	"github.com/oncemq/oncemq/internal/security/auth"
)

// With Config.Guests, a --dev node lets any name and password in as the anonymous principal, unless the name belongs to
// a user: users keep their passwords and permissions, so that both can be tried out.
//
// SCRAM cannot accept an arbitrary password, because the server must prove that it knows it, and clients prefer SCRAM
// whenever it is offered. So a --dev node offers it only once there are users. From then on, a name without a user
// gets in by PLAIN, or by SCRAM if the password equals the name, as in guest/guest.

// usersTimeout limits the check for users, which needs a majority.
const usersTimeout = time.Second

// offersScram reports whether any user could log in by SCRAM. It returns true if it cannot find out.
func (c *conn) offersScram(ctx context.Context) bool {
	cfg := &c.s.cfg
	if cfg.Users == nil || !cfg.Guests {
		return cfg.Users != nil
	}
	ctx, cancel := context.WithTimeout(ctx, usersTimeout)
	defer cancel()
	exist, err := cfg.Users.AnyUser(ctx)
	return exist || err != nil
}

// isGuest reports whether a password login to a --dev node names no user.
func (x *attempt) isGuest(ctx context.Context, name string) bool {
	cfg := &x.c.s.cfg
	if !cfg.Guests || cfg.Users == nil {
		return cfg.Guests
	}
	var err error
	if x.user, err = auth.Name(name); err != nil {
		return true
	}
	u, err := cfg.Users.FindUser(ctx, x.user)
	return err == nil && !u.Exists
}

// findOrGuest is find for SCRAM. On a --dev node, a name without a user has that name as its password.
func (x *attempt) findOrGuest(ctx context.Context) auth.Find {
	return func(name string) (auth.User, error) {
		u, err := x.find(ctx, name)
		if err != nil || u.Exists || !x.c.s.cfg.Guests {
			return u, err
		}
		if keys, err := auth.NewKeys(auth.Password(name), u.Keys.Salt, int(u.Keys.Iterations)); err == nil {
			u.Keys = keys
			u.Exists = true
			x.guest = true
		}
		return u, nil
	}
}

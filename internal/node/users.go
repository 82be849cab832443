package node

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"strings"

	"github.com/oncemq/oncemq/internal/admin"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/cluster/replica"
	"github.com/oncemq/oncemq/internal/security/auth"
	"github.com/oncemq/oncemq/internal/security/logins"
)

// ErrNoUser refuses to start a node that other machines can reach while there is no user who could log in.
var ErrNoUser = errors.New("oncemq: there is no user")

// users adapts the replicated users to server.Users and admin.Users.
type users struct {
	replica *replica.Replica
	logger  *slog.Logger
	logins  *logins.Service // nil while a cluster is created
	lockout *auth.Lockout   // the same
	// deriving is a semaphore that allows one key derivation at a time, because PBKDF2 occupies a core.
	deriving chan struct{}
}

// FindUser implements server.Users.
func (u *users) FindUser(ctx context.Context, name string) (auth.User, error) {
	// The function may still run after ctx has ended, so it returns its result through a channel.
	found := make(chan auth.User, 1)
	err := u.replica.Read(ctx, func(v *state.View) {
		info, ok := v.User(name)
		if !ok || info.Keys.None() {
			x := auth.Unknown(v.UserSeed(), name)
			x.Exists = ok
			found <- x
			return
		}
		found <- auth.User{Name: info.Name, Keys: info.Keys, Exists: true}
	})
	if err != nil {
		return auth.User{}, err
	}
	return <-found, nil
}

// AnyUser implements server.Users.
func (u *users) AnyUser(ctx context.Context) (bool, error) {
	return admin.Ask(ctx, u.replica.Read, (*state.View).HasUsers)
}

// all lists the users, after a read barrier.
func (u *users) all(ctx context.Context) ([]state.UserInfo, error) {
	return admin.Ask(ctx, u.replica.Read, (*state.View).Users)
}

// PutUser implements admin.Users. It derives keys from the password, so that the password itself never enters
// the log.
func (u *users) PutUser(
	ctx context.Context, rule command.UserRule, name string, s admin.Secret,
) (command.Effect, error) {
	c := &command.UserPut{Rule: rule}
	var err error
	if c.Name, err = auth.Name(name); err != nil {
		return command.Effect{}, err
	}
	if rule == command.UserNew && u.logins.Settings().External() && command.HasExternalPrefix(strings.ToLower(c.Name)) {
		return command.Effect{}, fmt.Errorf("%w: names that begin with ldap: or oidc: belong to external users", auth.ErrName)
	}
	_, _ = rand.Read(c.Seed[:]) // never fails
	if s.Password != nil {
		var old replaced
		if rule == command.UserChange {
			if old, err = u.findReplaced(ctx, c.Name); err != nil {
				return command.Effect{}, err
			}
		}
		if c.Keys, err = u.newKeys(ctx, c.Name, s, &old); err != nil {
			return command.Effect{}, err
		}
	}
	what := "a user's password was changed"
	switch {
	case rule == command.UserNew:
		what = "a user was created"
	case rule == command.UserDiscardOld:
		what = "a user's old password was ended"
	case c.Keys.Retains():
		what += ", and the old one is retained"
	}
	e, err := u.request(ctx, what, c.Name, c)
	if err == nil && rule != command.UserNew && u.logins != nil {
		u.recheckPasswords(ctx) // the other nodes follow within securityEvery
	}
	return e, err
}

// recheckPasswords closes this node's connections and console sessions whose password has ended.
func (u *users) recheckPasswords(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, securityEvery)
	defer cancel()
	u.logins.RecheckPasswords(func(names []string) (map[string]command.ScramKeys, error) {
		return admin.Ask(ctx, u.replica.ReadStale, func(v *state.View) map[string]command.ScramKeys {
			keys := make(map[string]command.ScramKeys, len(names))
			for _, name := range names {
				if info, ok := v.User(name); ok {
					keys[name] = info.Keys
				}
			}
			return keys
		})
	})
}

// keyIterations is the number of PBKDF2 rounds for new keys. Only tests change it.
var keyIterations = auth.Iterations

// replaced is the password that a new one replaces. It is zero if there is none.
type replaced struct {
	keys command.ScramKeys
	kept bool // the cluster can go on recognizing it
}

func (u *users) findReplaced(ctx context.Context, name string) (replaced, error) {
	return admin.Ask(ctx, u.replica.Read, func(v *state.View) replaced {
		info, _ := v.User(name)
		level, _ := v.Level()
		return replaced{keys: info.Keys, kept: !info.Keys.None() && command.PreviousPasswords.In(level)}
	})
}

// newKeys derives the stored keys of a password.
func (u *users) newKeys(ctx context.Context, name string, s admin.Secret, old *replaced) (command.ScramKeys, error) {
	if s.RetainCurrent && !old.kept {
		return command.ScramKeys{}, fmt.Errorf("%w: retaining one needs a user that has one, and feature level %d",
			auth.ErrPassword, command.RetainedPasswords.Level())
	}
	salt := old.keys.Salt
	if !old.kept {
		_, _ = rand.Read(salt[:]) // never fails
	}
	select {
	case u.deriving <- struct{}{}:
	case <-ctx.Done():
		return command.ScramKeys{}, ctx.Err()
	}
	defer func() { <-u.deriving }()
	iterations := keyIterations
	if s.RetainCurrent {
		iterations = int(old.keys.Iterations) // SCRAM names one salt and count for both
	}
	keys, err := auth.NewKeys(*s.Password, salt, iterations)
	if err != nil {
		return keys, err
	}
	if s.Digest == nil {
		s.Digest = new(old.keys.HasDigest())
	}
	if *s.Digest {
		keys.Digest = auth.DigestKey(name, *s.Password)
	}
	keys = auth.Replacing(keys, &old.keys)
	if !s.RetainCurrent {
		return keys, nil
	}
	keys, ok := auth.Retaining(keys, &old.keys)
	if !ok {
		return keys, fmt.Errorf("%w: the user has two already; once no program has the old one, end it with --discard-old; "+
			"if the new one was a mistake, set the old one again without --retain-current", auth.ErrPassword)
	}
	return keys, nil
}

// request proposes a change, and writes an audit event if the change took effect or may have.
func (u *users) request(ctx context.Context, what, name string, c command.Command) (command.Effect, error) {
	e, err := u.replica.Request(ctx, c)
	switch {
	case err != nil:
		u.logger.Warn("the outcome is unknown; perhaps "+what, "event", "audit.user", "user", name, "error", err)
	case e.Refusal == nil:
		u.logger.Info(what, "event", "audit.user", "user", name)
	}
	return e, err
}

// DeleteUser implements admin.Users.
func (u *users) DeleteUser(ctx context.Context, name string) (command.Effect, error) {
	prepared, err := auth.Name(name)
	if err != nil {
		return command.Effect{}, err
	}
	return u.request(ctx, "a user was deleted", prepared, &command.UserDelete{Name: prepared})
}

// check returns ErrNoUser if a listener is exposed to other machines and there is no user.
func (u *users) check(ctx context.Context, exposed bool) error {
	exists, err := u.AnyUser(ctx)
	switch {
	case err != nil || exists || u.logins.Settings().External():
		return err
	case exposed:
		return fmt.Errorf(`%w, so no client could log in on a listener that other machines can reach: `+
			`start with only --listen 127.0.0.1:5672, run "oncemq user add NAME", and restart`, ErrNoUser)
	}
	u.logger.Warn(`there is no user yet, so no client can log in; create one with "oncemq user add NAME"`, "event",
		"config.no-user")
	return nil
}

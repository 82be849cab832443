package auth

import (
	"context"
	"fmt"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// Verifier checks the passwords of local users. It remembers its results for a user's current keys, so a reconnect
// costs an HMAC instead of 50,000 rounds of PBKDF2 [8.4]. It is safe for concurrent use.
type Verifier struct {
	lockout *Lockout
	hashing chan struct{} // a semaphore for the checks that are running PBKDF2
	// right and wrong are apart, so that guesses cannot displace the right passwords.
	right *Memo[PasswordID]
	wrong *Memo[bool]
}

// NewVerifier returns a Verifier that hashes on at most that many cores.
func NewVerifier(lockout *Lockout, cores int) *Verifier {
	return &Verifier{
		lockout: lockout, hashing: make(chan struct{}, cores), right: NewMemo[PasswordID](), wrong: NewMemo[bool](),
	}
}

// Check returns nil if p is a password of u, and ErrDenied if it is not. Other errors wrap ErrLater: the user is
// locked out at this host, or ctx has ended before its turn. An unknown user takes as long as a wrong password.
func (v *Verifier) Check(ctx context.Context, u *User, p Password, host string) error {
	return v.lockout.Check(ctx, Guess{User: u.Name, Host: host, Password: &p}, func() (err error) {
		u.Proved, err = v.match(ctx, p, &u.Keys)
		if err == nil && (u.Proved == 0 || !u.Exists) {
			return denied("wrong password")
		}
		return err
	})
}

func (v *Verifier) match(ctx context.Context, p Password, keys *command.ScramKeys) (PasswordID, error) {
	owner := string(command.AppendScramKeys(nil, keys))
	if right := v.right.Get(owner, p); right != 0 || v.wrong.Get(owner, p) {
		return right, nil
	}
	select {
	case v.hashing <- struct{}{}:
		defer func() { <-v.hashing }()
	case <-ctx.Done():
		return 0, fmt.Errorf("%w: too many passwords are being checked", ErrLater)
	}
	id := Match(p, keys)
	if id == 0 {
		v.wrong.Put(owner, p, true)
		return 0, nil
	}
	v.right.Put(owner, p, id)
	return id, nil
}

package logins

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/security/auth"
	"github.com/oncemq/oncemq/internal/security/directory"
)

// maxCacheAge is how long a successful login stands for later ones with the same name and password, unless
// Settings.Recheck is shorter.
const maxCacheAge = 10 * time.Second

// accounts checks the logins of directory accounts. Those with one name take turns. A crowd of them therefore costs one
// look-up.
type accounts struct {
	gate    gate
	turns   auth.Turns
	results *auth.Memo[result]
	lockout *auth.Lockout
	// ownNames has the name of the account that another name, such as DOMAIN\NAME, has selected last.
	ownNames *auth.Memo[string]

	mu      sync.Mutex
	expired time.Time // results from before it stand for no other login
}

func newAccounts(lockout *auth.Lockout) *accounts {
	return &accounts{gate: newGate(), results: auth.NewMemo[result](), lockout: lockout, ownNames: auth.NewMemo[string]()}
}

// result is the latest look-up with one name and password. It began at id.asOf.
type result struct {
	settings *Settings
	id       Identity
	err      error
}

// answers reports whether r can stand for a login that arrived at asked. A refusal is never older than that (C16).
func (r *result) answers(set *Settings, asked time.Time) bool {
	if r.settings != set {
		return false
	}
	succeeded := r.err == nil && r.id.checkRoles() == nil
	recent := asked.Sub(r.id.asOf) < min(maxCacheAge, set.Recheck)
	return r.id.asOf.After(asked) || (succeeded && recent)
}

// logIn checks an attempt whose name is folded.
func (as *accounts) logIn(ctx context.Context, set *Settings, a Attempt, note auth.Trace) (Identity, error) {
	id := ldapUser(a.Name)
	asked := time.Now()
	err := as.gate.admit(ctx, func(ctx context.Context) error {
		release, err := as.turns.Take(ctx, a.Name)
		if err != nil {
			return err
		}
		defer release()
		if a.test && a.Secret == "" {
			id, err = as.find(ctx, set, a.Name, nil, note)
		} else {
			id, err = as.guess(ctx, set, a, asked, note)
		}
		return err
	})
	if err == nil && id.hiddenExpiry {
		id.password = &a.Secret
	}
	if a.test && err == nil {
		warnings, _ := set.ambiguities(ctx) // a failure here is not that of the login
		if id.hiddenExpiry {
			warnings = append(warnings, hiddenExpiryAlarm)
		}
		for _, text := range warnings {
			note("warning", "%s", text)
		}
	}
	return id, err
}

// guess checks a password under the lock-out of the account's own name, because a directory accepts many spellings.
func (as *accounts) guess(
	ctx context.Context, set *Settings, a Attempt, asked time.Time, note auth.Trace,
) (Identity, error) {
	id := ldapUser(a.Name)
	check := func(own string) error {
		g := auth.Guess{User: command.LDAPPrefix + own, Host: a.Host, Password: &a.Secret}
		return as.lockout.Check(ctx, g, func() (err error) {
			id, err = as.checkPassword(ctx, set, a, own, asked, note)
			return err
		})
	}
	err := check(cmp.Or(as.ownNames.Get(a.Name, ""), a.Name))
	if own, differs := errors.AsType[directory.OtherNameError](err); differs {
		as.ownNames.Put(a.Name, "", string(own))
		err = check(string(own))
	}
	return id, err
}

func (as *accounts) checkPassword(
	ctx context.Context, set *Settings, a Attempt, own string, asked time.Time, note auth.Trace,
) (Identity, error) {
	as.mu.Lock()
	expired := as.expired
	as.mu.Unlock()
	last := as.results.Get(a.Name, a.Secret)
	if !a.test && last.id.asOf.After(expired) && last.answers(set, asked) {
		return last.id, last.err
	}
	// Other logins are waiting for this look-up, so it goes on if its own client gives up.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), sourceTimeout)
	defer cancel()
	source := *set
	source.Directory = set.Directory.Expecting(own)
	if a.test {
		source.Directory = set.Directory.Retrying()
	}
	id, err := as.find(ctx, &source, a.Name, &a.Secret, note)
	if !errors.As(err, new(directory.OtherNameError)) {
		as.results.Put(a.Name, a.Secret, result{set, id, err})
	}
	return id, err
}

// expireResults empties the cache after a revocation. The cache has names as they were typed, so the entries of one
// account cannot be found.
func (as *accounts) expireResults() {
	as.mu.Lock()
	defer as.mu.Unlock()
	as.expired = time.Now()
}

func ldapUser(account string) Identity {
	return Identity{Source: "ldap", Name: command.LDAPPrefix + account, asOf: time.Now()}
}

// find is Settings.lookUp behind the gate.
func (as *accounts) find(
	ctx context.Context, set *Settings, name string, password *auth.Password, note auth.Trace,
) (Identity, error) {
	id := ldapUser(name)
	err := as.gate.call(ctx, func(ctx context.Context) (err error) {
		id, err = set.lookUp(ctx, name, password, note)
		return err
	})
	return id, err
}

// lookUp asks the directory. It skips the password if that is nil.
func (s *Settings) lookUp(
	ctx context.Context, name string, password *auth.Password, note auth.Trace,
) (Identity, error) {
	id := ldapUser(name)
	account, err := s.Directory.Find(ctx, name, password, note)
	if err == nil {
		id.Name = command.LDAPPrefix + account.Name
		id.Roles = rolesOf(s.LDAPRoles, append(account.Groups, "*"))
		id.hiddenExpiry = account.HiddenExpiry
	}
	return id, err
}

package directory

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/go-ldap/ldap/v3"

	"github.com/oncemq/oncemq/internal/security/auth"
)

const (
	// A directory may not show when a password changes. A refused one is then sent at most maxBlindTries times,
	// blindWait apart. That is longer than the half hour after which Active Directory forgets failures by default.
	maxBlindTries = 3
	blindWait     = time.Hour
	// lockedWait applies if the account was locked, because a locked account refuses its right password too.
	lockedWait = time.Minute
	// A bind without an answer may have counted as a failure. After freeUnanswered of them, the next waits for
	// unansweredWait, and each further one twice as long, up to blindWait.
	freeUnanswered = 2
	unansweredWait = 5 * time.Second

	modifiedAttribute = "modifyTimestamp"
	// failuresAttribute shows that OpenLDAP is counting failures. Each of them changes modifiedAttribute too.
	failuresAttribute = "pwdFailureTime"
)

// These variables are read only.
var (
	// changeAttributes show a new password in Active Directory, OpenLDAP, 389 Directory Server and FreeIPA.
	changeAttributes = []string{"pwdLastSet", "pwdChangedTime", "pwdUpdateTime", "krbLastPwdChange"}
	// lockAttributes show a lock-out in OpenLDAP and 389 Directory Server. They stay set after it has run out.
	lockAttributes     = []string{"pwdAccountLockedTime", "accountUnlockTime"}
	passwordAttributes = slices.Concat(changeAttributes, lockAttributes, []string{modifiedAttribute, failuresAttribute})
	// otherReason matches Active Directory's codes for refusals that count no failure: logon hours, workstation,
	// expired password, disabled, expired account, password must change, and locked.
	otherReason = regexp.MustCompile(`\bdata (53[0-3]|701|77[35])\b`)
)

// passwordGuard keeps a node from repeating a wrong password until the directory locks the account.
type passwordGuard struct {
	turns   auth.Turns
	history *auth.Memo[bindHistory]
}

func newPasswordGuard() *passwordGuard { return &passwordGuard{history: auth.NewMemo[bindHistory]()} }

// bindHistory has the binds with one password since its latest success.
type bindHistory struct {
	accepted             bool // it has succeeded, and has not been refused since
	refusals, unanswered int
	last                 time.Time
	// answer is the latest refusal, and state what the account showed before it.
	answer error
	state  passwordState
}

// passwordState holds the values of an account's attributes, or "" for those that cannot be read.
type passwordState struct{ changed, locked, modified, failures string }

func passwordStateOf(account *ldap.Entry) passwordState {
	values := func(names ...string) (all string) {
		for _, name := range names {
			all += account.GetEqualFoldAttributeValue(name)
		}
		return all
	}
	return passwordState{
		changed: values(changeAttributes...), locked: values(lockAttributes...), modified: values(modifiedAttribute),
		failures: values(failuresAttribute),
	}
}

// refusedError is the directory's refusal of a password. It wraps auth.ErrDenied.
type refusedError struct {
	answer error
	at     time.Time
}

func (e *refusedError) Unwrap() error { return auth.ErrDenied }

func (e *refusedError) Error() string {
	return fmt.Sprintf("%v: the directory refused the password at %s: %v", auth.ErrDenied,
		e.at.UTC().Format(time.RFC3339), e.answer)
}

// check calls bind, unless the password is known to be wrong. account has the passwordAttributes that can be read.
func (g *passwordGuard) check(
	ctx context.Context, account *ldap.Entry, password auth.Password, bind func(dn, password string) error,
) error {
	key := strings.ToLower(account.DN)
	release, err := g.turns.Take(ctx, key)
	if err != nil {
		return err
	}
	defer release()
	state := passwordStateOf(account)
	h := g.history.Get(key, password)
	if h.stillWrong(state) {
		return &refusedError{h.answer, h.last}
	}
	if wait := h.wait(); wait > 0 {
		return fmt.Errorf("%w: %d binds as %s got no answer; the next is sent in %v", auth.ErrLater, h.unanswered,
			account.DN, wait.Round(time.Second))
	}
	err = bind(account.DN, string(password))
	refused := ldap.IsErrorAnyOf(err, ldap.LDAPResultInvalidCredentials, ldap.LDAPResultInappropriateAuthentication,
		ldap.LDAPResultConstraintViolation)
	switch {
	case err == nil:
		g.history.Put(key, password, bindHistory{accepted: true})
		return nil
	case refused && !otherReason.MatchString(err.Error()):
		g.history.Put(key, password, bindHistory{refusals: h.refusals + 1, last: time.Now(), answer: err, state: state})
	case unanswered(err) && !h.accepted:
		h.unanswered++
		h.last = time.Now()
		g.history.Put(key, password, h)
	}
	if refused {
		return &refusedError{err, time.Now()}
	}
	return fmt.Errorf("binding as %s: %w", account.DN, err)
}

// forget makes the next check of a password ask the directory.
func (g *passwordGuard) forget(account *ldap.Entry, password auth.Password) {
	g.history.Put(strings.ToLower(account.DN), password, bindHistory{})
}

// stillWrong reports whether the latest refusal stands for an account that now shows this state.
func (h *bindHistory) stillWrong(now passwordState) bool {
	switch {
	case h.refusals == 0, now.changed != h.state.changed, now.locked != h.state.locked:
		return false
	case now.locked != "":
		return time.Since(h.last) < lockedWait
	case now.changed != "", now.failures != "", h.refusals >= maxBlindTries:
		return true
	}
	return now.modified == h.state.modified && time.Since(h.last) < blindWait
}

// wait returns how long the next bind must wait because of unanswered ones. It may be negative.
func (h *bindHistory) wait() time.Duration {
	if h.unanswered < freeUnanswered {
		return 0
	}
	doublings := min(h.unanswered-freeUnanswered, 10)
	return min(unansweredWait<<doublings, blindWait) - time.Since(h.last)
}

package directory

import (
	"errors"
	"testing"
	"time"

	"github.com/go-ldap/ldap/v3"

	"github.com/oncemq/oncemq/internal/testing/bubble"
)

func TestClientThatRetriesForADaySendsFewBinds(t *testing.T) {
	const minutes = 24 * 60
	refusal := func(text string) error { return ldap.NewError(ldap.LDAPResultInvalidCredentials, errors.New(text)) }
	for name, x := range map[string]struct {
		attribute string
		answer    error
		binds     int
	}{
		"the directory shows changes": {"pwdLastSet", refusal("data 52e"), 1},
		"it hides them":               {"cn", refusal(""), maxBlindTries},
		"it does not answer":          {"pwdLastSet", ldap.NewError(ldap.ErrorNetwork, errors.New("timed out")), 34},
		"the account is locked":       {"pwdAccountLockedTime", refusal(""), minutes},
		"outside of the logon hours":  {"pwdLastSet", refusal("data 530"), minutes},
	} {
		bubble.Test(t, func(t *testing.T) {
			guard := newPasswordGuard()
			account := ldap.NewEntry("cn=shop", map[string][]string{x.attribute: {"1"}})
			binds := 0
			bind := func(string, string) error {
				binds++
				return x.answer
			}
			tick := time.Tick(time.Minute)
			for range minutes {
				if guard.check(t.Context(), account, "old", bind) == nil {
					t.Fatalf("%s: the password was accepted", name)
				}
				<-tick
			}
			if binds != x.binds {
				t.Errorf("%s: %d binds, want %d", name, binds, x.binds)
			}
		})
	}
}

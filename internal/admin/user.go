package admin

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/security/auth"
)

// Users is the users of the cluster as the API needs them. All methods are safe for
// concurrent use.
type Users interface {
	// PutUser makes a user or changes its password, as rule says. A refusal is in the effect; errors that wrap
	// auth.ErrName or auth.ErrPassword are the caller's fault; others are about getting
	// an answer at all.
	PutUser(ctx context.Context, rule command.UserRule, name string, s Secret) (command.Effect, error)
	// DeleteUser deletes a user and ends its connections.
	DeleteUser(ctx context.Context, name string) (command.Effect, error)
}

// Secret is a user's new password.
type Secret struct {
	// Password is nil for a user who logs in only with a certificate or a token.
	Password *auth.Password
	// Digest enables or disables Open MQ's digest login. Nil leaves it as it is, which is off for a new user.
	Digest *bool
}

// User is one of the answer of GET /api/v1/users.
type User struct {
	Name string `json:"name"`
	// Password is false where the user can only come with a certificate.
	Password bool `json:"password"`
	// Digest is true if the user may use Open MQ's digest login.
	Digest bool `json:"openmq_digest,omitempty"`
	// Changed is when the user was made or last changed.
	Changed time.Time `json:"changed"`
	Access
	Tokens []Token `json:"tokens,omitempty"`
	Usage  Usage   `json:"usage"`
}

type passwordBody struct {
	Password *string `json:"password"`
	Digest   *bool   `json:"openmq_digest,omitempty"`
}

func (a *api) listUsers(w http.ResponseWriter, r *http.Request) {
	if all, ok := read(a, w, r, func(m *state.Machine) (all []User) {
		for _, info := range m.Users() {
			x, _ := m.Access(command.Subject{Name: info.Name})
			u := User{Name: info.Name, Password: !info.Keys.None(), Changed: moment(info.Changed), Access: ShowAccess(&x.Access)}
			u.Digest = info.Keys.HasDigest()
			u.Usage = showUsage(m.Usage(info.Name, time.Now().UnixMilli()), x.Limits.Quotas)
			for _, t := range x.Tokens {
				u.Tokens = append(u.Tokens, Token{Name: t.Name, Expires: moment(t.Expires)})
			}
			all = append(all, u)
		}
		return all
	}); ok {
		writePage(w, r, "users", "", all)
	}
}

func (a *api) putUser(w http.ResponseWriter, r *http.Request) { a.setPassword(w, r, command.UserNew) }

func (a *api) changePassword(w http.ResponseWriter, r *http.Request) {
	a.setPassword(w, r, command.UserChange)
}

func (a *api) setPassword(w http.ResponseWriter, r *http.Request, rule command.UserRule) {
	secret, err := secretOf(r)
	if err != nil {
		writeError(w, http.StatusBadRequest, err)
		return
	}
	name := r.PathValue("name")
	e, err := a.Users.PutUser(r.Context(), rule, name, secret)
	if e.Refusal != nil && e.Refusal.Condition == command.CondPrecondition {
		if conditional(r) {
			writeError(w, http.StatusPreconditionFailed, errors.New(e.Refusal.Description))
			return
		}
		rule = command.UserChange
		e, err = a.Users.PutUser(r.Context(), rule, name, secret)
	}
	if answered(w, e, err, lookFirst) {
		writeJSON(w, made(rule == command.UserChange), Done{Name: name, Existed: rule == command.UserChange})
	}
}

func (a *api) deleteUser(w http.ResponseWriter, r *http.Request) {
	name := r.PathValue("name")
	if e, err := a.Users.DeleteUser(r.Context(), name); answered(w, e, err, safeAgain) {
		writeJSON(w, http.StatusOK, Done{Name: name, Existed: true})
	}
}

// errBody never repeats what was sent: it has a password.
var errBody = errors.New(`the body must be {"password": "..."} with Content-Type application/json; {"password": ` +
	`null} means that the user has no password; with a password, "openmq_digest" may be true or false`)

// secretOf reads a request's body.
func secretOf(r *http.Request) (s Secret, err error) {
	const longest = 4 << 10
	text, err := io.ReadAll(io.LimitReader(r.Body, longest+1))
	if err != nil || len(text) > longest || r.Header.Get("Content-Type") != "application/json" {
		return s, errBody
	}
	// By a map, as a misspelt field must not be taken for null.
	var fields map[string]json.RawMessage
	if json.Unmarshal(text, &fields) != nil {
		return s, errBody
	}
	if digest, ok := fields["openmq_digest"]; ok && json.Unmarshal(digest, &s.Digest) == nil {
		delete(fields, "openmq_digest")
	}
	var password *string
	if len(fields) != 1 || json.Unmarshal(fields["password"], &password) != nil {
		return s, errBody
	}
	if password != nil {
		s.Password = new(auth.Password(*password))
	} else if s.Digest != nil && *s.Digest {
		return s, errBody
	}
	return s, nil
}

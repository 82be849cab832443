package admin

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/admin/apivalue"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/input"
	"github.com/oncemq/oncemq/internal/security/auth"
)

// subjectOf returns the user or role in the request's path, and the error to report if it does not exist.
func subjectOf(r *http.Request) (s command.Subject, notFound error) {
	s = command.Subject{Role: strings.HasPrefix(r.URL.Path, "/api/v1/roles/"), Name: r.PathValue("name")}
	if prepared, err := auth.Name(s.Name); err == nil && !s.Role {
		s.Name = prepared
	}
	return s, fmt.Errorf("there is no %.300s", s)
}

func (a *api) readAccess(w http.ResponseWriter, r *http.Request) error {
	s, notFound := subjectOf(r)
	x, err := find(a, r, notFound, func(v *state.View) (state.AccessInfo, bool) { return v.Access(s) })
	if err != nil {
		return err
	}
	return writeTagged(w, r, adminapi.ShowAccess(&x.Access))
}

// editAccess reads the access of the path's user or role, lets edit change it, and proposes the result. The
// proposal names the revision that was read, and editAccess starts over if another change came first. An error
// from edit becomes a 404.
func (a *api) editAccess(r *http.Request, edit func(*command.AccessPut) (notFound error)) (existed bool, err error) {
	s, _ := subjectOf(r)
	for {
		old, err := read(a, r, asOptional(func(v *state.View) (state.AccessInfo, bool) { return v.Access(s) }))
		if err != nil {
			return false, err
		}
		if err := checkPreconditions(r, adminapi.ShowAccess(&old.value.Access), old.exists); err != nil {
			return false, err
		}
		put := &command.AccessPut{Subject: s, Revision: old.value.Revision, Access: old.value.Access}
		if notFound := edit(put); notFound != nil {
			return false, withStatus(http.StatusNotFound, notFound)
		}
		if err := a.checkNewAccess(r, put, old); err != nil {
			return false, err
		}
		e, err := a.Node.Request(r.Context(), put)
		if err != nil || e.Refusal == nil || e.Refusal.Condition != command.CondPrecondition {
			return old.exists, failureOf(e, err, adviseRetry)
		}
	}
}

// checkNewAccess refuses slips in a role's name and in patterns, unless they are stored already.
func (a *api) checkNewAccess(r *http.Request, put *command.AccessPut, old optional[state.AccessInfo]) error {
	if s := put.Subject; s.Role && !old.exists && !put.Delete {
		if strings.Contains(s.Name, ",") {
			return badRequest(fmt.Errorf("role %.300q: a name cannot have a comma, which separates roles", s.Name))
		}
		if err := a.checkNewName(r, s.Name, func(*state.View) bool { return false }); err != nil {
			return err
		}
	}
	for _, g := range put.Access.Grants {
		isStored := slices.ContainsFunc(old.value.Grants, func(x command.Grant) bool { return x.Pattern == g.Pattern })
		if err := a.checkNewPattern(r, g.Pattern, isStored); err != nil {
			return err
		}
	}
	return nil
}

func (a *api) putAccess(w http.ResponseWriter, r *http.Request) error {
	var body *adminapi.Access
	if err := bodyOf(r, &body); err != nil || body == nil {
		return badRequest(errors.Join(err,
			errors.New(`want a body such as {"roles": ["shop"], "grants": {"orders.#": ["send"]}, "limits": `+
				`{"connections": 10}}`)))
	}
	want, err := body.Parse()
	if err != nil {
		return badRequest(err)
	}
	existed, err := a.editAccess(r, func(c *command.AccessPut) error {
		want.Tokens = c.Access.Tokens
		c.Access = want
		return nil
	})
	if err != nil {
		return err
	}
	s, _ := subjectOf(r)
	a.Logger.Info("permissions changed", "event", "audit.granted", "user", callerOf(r).name, "of", s.String(),
		"access", string(encode(adminapi.ShowAccess(&want))))
	return writeJSON(w, putStatus(existed), adminapi.Done{Name: s.Name, Existed: existed})
}

func (a *api) deleteRole(w http.ResponseWriter, r *http.Request) error {
	if _, err := a.editAccess(r, func(c *command.AccessPut) error { c.Delete = true; return nil }); err != nil {
		return err
	}
	return writeJSON(w, http.StatusOK, adminapi.Done{Name: r.PathValue("name"), Existed: true})
}

// rolesOf returns the grants of each of the named roles.
func rolesOf(v *state.View, names []string) (all []state.AccessInfo) {
	for _, name := range names {
		x, _ := v.Access(command.Subject{Role: true, Name: name})
		all = append(all, x)
	}
	return all
}

func (a *api) listRoles(w http.ResponseWriter, r *http.Request) error {
	return stateList[state.AccessInfo, adminapi.Role]{
		key: "roles",
		page: func(v *state.View, p state.Page, now int64) ([]state.AccessInfo, int) {
			names, total := v.RolesPage(p, now)
			return rolesOf(v, names), total
		},
		show: func(x *state.AccessInfo) (adminapi.Role, string) {
			return adminapi.Role{
				Name: x.Subject.Name, Builtin: x.Revision == 0, Access: adminapi.ShowAccess(&x.Access),
			}, toCluster
		},
	}.write(a, w, r)
}

func (a *api) listGrants(w http.ResponseWriter, r *http.Request) error {
	s, notFound := subjectOf(r)
	subjects, err := find(a, r, notFound, func(v *state.View) ([]state.AccessInfo, bool) {
		own, ok := v.Access(s)
		return append(rolesOf(v, own.Roles), own), ok
	})
	if err != nil {
		return err
	}
	address := r.FormValue("address")
	topic, isHistory := command.CutHistory(address)
	var all []adminapi.Granted
	for _, x := range subjects {
		for _, g := range x.Grants {
			alone := &command.Permit{Grants: []command.Grant{g}}
			opensRecords := isHistory && alone.BrowsesHistoryOf(topic)
			if address == "" || opensRecords || alone.Allows(g.Perms, address) {
				all = append(all, adminapi.Granted{Permissions: g.Perms.Names(), Pattern: g.Pattern, Of: x.Subject.String()})
			}
		}
	}
	return writePage(w, r, "grants", "pattern", all)
}

// withoutToken returns a copy of tokens without the token of the given name.
func withoutToken(tokens []command.APIToken, name string) []command.APIToken {
	return slices.DeleteFunc(slices.Clone(tokens), func(t command.APIToken) bool { return t.Name == name })
}

func (a *api) createAPIToken(w http.ResponseWriter, r *http.Request) error {
	var want adminapi.LifetimeBody
	err := bodyOf(r, &want)
	if err != nil {
		return badRequest(errors.New(`want {"lifetime": "720h"}, or no body for a token that is valid until revoked`))
	}
	lifetime, err := input.Duration(cmp.Or(want.Lifetime, "0"))
	if err == nil && want.Lifetime != "" && lifetime <= 0 {
		err = errors.New("it must be above 0; leave it out for a token that is valid until revoked")
	}
	if err != nil {
		return badRequest(fmt.Errorf("lifetime %.60q: %w", want.Lifetime, err))
	}
	s, _ := subjectOf(r)
	text := NewToken(s.Name)
	t := command.APIToken{Name: r.PathValue("id"), Hash: sha256.Sum256([]byte(text))}
	level, err := read(a, r, levelOf)
	if err != nil {
		return err
	}
	var expires int64
	if lifetime > 0 {
		expires = a.now().Add(lifetime).UnixMilli()
		t.Expires = expires
		if command.TokenLifetimes.In(level) {
			t.Expires = -max(1, lifetime.Milliseconds())
		}
	}
	if _, err := a.editAccess(r, func(c *command.AccessPut) error {
		c.Access.Tokens = append(withoutToken(c.Access.Tokens, t.Name), t)
		return nil
	}); err != nil {
		return err
	}
	return writeJSON(w, http.StatusCreated, adminapi.Token{Name: t.Name, Token: text, Expires: apivalue.Time(expires)})
}

func (a *api) deleteAPIToken(w http.ResponseWriter, r *http.Request) error {
	name := r.PathValue("id")
	if _, err := a.editAccess(r, func(c *command.AccessPut) error {
		before := len(c.Access.Tokens)
		if c.Access.Tokens = withoutToken(c.Access.Tokens, name); len(c.Access.Tokens) == before {
			return fmt.Errorf("%.300s has no API token with that name; see oncemq token ls", c.Subject)
		}
		return nil
	}); err != nil {
		return err
	}
	return writeJSON(w, http.StatusOK, adminapi.Done{Name: name, Existed: true})
}

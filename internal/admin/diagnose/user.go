package diagnose

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/command"
)

// maxNamed is how many subscriptions, transactions, routes or users a warning names.
const maxNamed = 5

// UserRemoval implements [admin.Diagnoses].
func (Service) UserRemoval(ctx context.Context, from adminapi.Source, user string) (adminapi.UserRemoval, error) {
	users, err := adminapi.ListUsers().All(ctx, from)
	if err != nil {
		return adminapi.UserRemoval{}, err
	}
	at := slices.IndexFunc(users, func(u adminapi.User) bool { return u.Name == user })
	if at < 0 {
		return adminapi.UserRemoval{},
			&adminapi.StatusError{Code: http.StatusNotFound, Text: fmt.Sprintf("there is no user %.300q", user)}
	}
	roles, err1 := adminapi.ListRoles().All(ctx, from)
	owned, err2 := ReadBelongings(ctx, from, user)
	r := owned.LeftBy(user)
	if last, others := lastAdministrator(&users[at], users, roles); last {
		r.LastAdministrator = true
		r.Warnings = append(r.Warnings, lastAdministratorWarning(user, others))
	}
	return r, cmp.Or(err1, err2)
}

// lastAdministrator reports whether user is an administrator, and no other administrator has a password or an
// API token. If so, it returns the others, which may have certificates or may be unable to log in at all.
func lastAdministrator(user *adminapi.User, users []adminapi.User, roles []adminapi.Role) (last bool, others []string) {
	allows := func(a adminapi.Access) bool {
		parsed, _ := a.Parse() // the cluster has checked it
		return (&command.Permit{Grants: parsed.Grants}).Allows(command.PermManage, command.ClusterAddress)
	}
	administers := func(u *adminapi.User) bool {
		return allows(u.Access) || slices.ContainsFunc(roles, func(r adminapi.Role) bool {
			return slices.Contains(u.Roles, r.Name) && allows(r.Access)
		})
	}
	if user.External() || !administers(user) {
		return false, nil
	}
	for _, u := range users {
		if u.Name == user.Name || u.External() || !administers(&u) {
			continue
		}
		if u.Password || len(u.Tokens) > 0 {
			return false, nil
		}
		others = append(others, u.Name)
	}
	return true, others
}

func lastAdministratorWarning(user string, others []string) string {
	if len(others) > 0 {
		return fmt.Sprintf("User %s may be the last administrator who can log in: no other one "+
			"(%s) has a password or an API token. Without it, managing the cluster needs a TLS certificate for one of "+
			"those, or the %s in a node's data directory.", user, firstFew(others), adminapi.TokenFile)
	}
	return fmt.Sprintf("User %s is the last administrator. Without it, "+
		"only the %s in a node's data directory can manage the cluster.", user, adminapi.TokenFile)
}

func firstFew(names []string) string {
	if len(names) > maxNamed {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:maxNamed], ", "), len(names)-maxNamed)
	}
	return strings.Join(names, ", ")
}

// Package definitions reads and writes what a cluster is to have (queues, topics, policies, roles, users) as one file, and finds the requests to the
// admin API that make a cluster agree with it. The file has no secret: passwords and tokens are neither read nor changed.
package definitions

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/admin"
	"github.com/oncemq/oncemq/internal/auth"
	"github.com/oncemq/oncemq/internal/command"
	"github.com/oncemq/oncemq/internal/config"
)

// File is the definitions; maps are by name, or by pattern.
type File struct {
	Queues   []string                  `json:"queues,omitempty"`
	Topics   []string                  `json:"topics,omitempty"`
	Policies map[string]admin.Settings `json:"policies,omitempty"`
	Roles    map[string]admin.Access   `json:"roles,omitempty"`
	Users    map[string]admin.Access   `json:"users,omitempty"`

	found map[string]admin.Queue // of Export: all addresses
}

var unknownKey = regexp.MustCompile(`field (\S+) not found in type \S+`)

// Parse reads YAML or JSON, and checks all that can be without a cluster. Its error joins the faults, one a line.
func Parse(text []byte) (*File, error) {
	f := new(File)
	if err := config.ReadYAML(text, f); err != nil {
		return nil, errors.New(unknownKey.ReplaceAllStringFunc(err.Error(), func(said string) string {
			key := strings.Fields(said)[1]
			return fmt.Sprintf("there is no key %q here", key) + config.DidYouMean(key, strings.Fields("queues topics policies roles users grants limits connections links message-bytes stored-bytes send-rate"))
		}))
	}
	var faults []error
	fault := func(kind, name string, err error) {
		if err != nil {
			faults = append(faults, fmt.Errorf("%s %s: %w", kind, name, err))
		}
	}
	seen := map[string]bool{}
	for _, name := range slices.Concat(f.Queues, f.Topics) {
		if faults = append(faults, admin.CheckName(name)); seen[name] || command.IsWildcard(name) {
			fault("address", name, errors.New("it is listed twice, or has wildcards"))
		}
		seen[name] = true
	}
	for _, pattern := range slices.Sorted(maps.Keys(f.Policies)) {
		fault("policy", pattern, f.checkPolicy(pattern))
	}
	for _, name := range slices.Sorted(maps.Keys(f.Roles)) {
		if r := f.Roles[name]; command.BuiltinRoles[name] != nil || len(r.Roles) > 0 || r.Limits != (admin.Limits{}) {
			fault("role", name, errors.New("a role can have only grants, and cannot use the name of a built-in role"))
		}
		fault("role", name, f.checkAccess(f.Roles, name))
	}
	for _, name := range slices.Sorted(maps.Keys(f.Users)) {
		if prepared, err := auth.Name(name); prepared != name {
			fault("user", name, cmp.Or(err, fmt.Errorf("write it as %q", prepared)))
		}
		fault("user", name, f.checkAccess(f.Users, name))
	}
	return f, errors.Join(faults...)
}

// checkPolicy leaves it as a cluster would show it, so that the two can be compared.
func (f *File) checkPolicy(pattern string) error {
	for name, v := range f.Policies[pattern] {
		switch v.(type) {
		case int, float64:
			f.Policies[pattern][name] = json.Number(fmt.Sprint(v))
		}
	}
	values, err := admin.ParsePolicy(pattern, f.Policies[pattern])
	f.Policies[pattern] = admin.ShowSettings(values)
	return err
}

// checkAccess does likewise.
func (f *File) checkAccess(of map[string]admin.Access, name string) error {
	a, err := of[name].Parse()
	of[name] = admin.ShowAccess(&a)
	for _, role := range a.Roles {
		if _, ok := f.Roles[role]; !ok && command.BuiltinRoles[role] == nil {
			return fmt.Errorf("the file has no role %q%s", role, config.DidYouMean(role, slices.Sorted(maps.Keys(f.Roles))))
		}
	}
	return err
}

// Export is what a cluster has, without what the broker makes by itself: temporary addresses, those with wildcards, of events, and DLQ.….
func Export(ctx context.Context, api admin.Client) (*File, error) {
	queues, _, err := admin.List[admin.Queue](ctx, api, admin.Path("queues"), "queues", nil)
	if err != nil {
		return nil, err
	}
	policies, _, err := admin.List[admin.Policy](ctx, api, admin.Path("policies"), "policies", nil)
	roles, _, err2 := admin.List[admin.Role](ctx, api, admin.Path("roles"), "roles", nil)
	users, _, err3 := admin.List[admin.User](ctx, api, admin.Path("users"), "users", nil)
	f := &File{Policies: map[string]admin.Settings{}, Roles: map[string]admin.Access{}, Users: map[string]admin.Access{}, found: map[string]admin.Queue{}}
	for _, q := range queues {
		switch f.found[q.Name] = q; {
		case q.Temporary || q.Name[0] == '$' || command.IsWildcard(q.Name) || strings.HasPrefix(q.Name, command.DeadLetterPrefix):
		case q.Kind == admin.KindTopic:
			f.Topics = append(f.Topics, q.Name)
		default:
			f.Queues = append(f.Queues, q.Name)
		}
	}
	for _, p := range policies {
		f.Policies[p.Pattern] = p.Settings
	}
	for _, r := range roles {
		if !r.Builtin {
			f.Roles[r.Name] = r.Access
		}
	}
	for _, u := range users {
		f.Users[u.Name] = u.Access
	}
	return f, cmp.Or(err, err2, err3)
}

package config

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/input"
)

// These expressions are read only.
var (
	// listItem matches the text up to the next comma that no backslash escapes.
	listItem = regexp.MustCompile(`(?s)(?:\\.?|[^,\\])+`)
	// dnStart matches the first component of a group's DN, and dnEnd its last one with the role.
	dnStart = regexp.MustCompile(`(?i)^\s*(cn|ou|uid|gidNumber|name)\s*=`)
	dnEnd   = regexp.MustCompile(`(?i)^\s*(dc|o|ou|c|l|st|cn)\s*=(?:\\.|[^=\\])+=[^=]*$`)
	// dnWithoutRole matches what would otherwise be taken for the groups "cn" and "dc".
	dnWithoutRole = regexp.MustCompile(`(?i)^\s*cn\s*=.*,\s*(dc|ou|o)\s*=`)
	// runOnDNs matches two DNs of which the first lacks its role, or the comma after it.
	runOnDNs = regexp.MustCompile(`(?i)(,\s*dc\s*=.*,\s*|=[^,]*=[^,]*[;\s])cn\s*=`)
)

// parseRoles reads a list of GROUP=ROLE. A group can be a DN, which has commas and equals signs of its own. Flags and
// variables have no other separator, so a DN is recognised by its first and last component.
func parseRoles(flag, list string) (roles map[string][]string, faults []error) {
	const allowed = "pairs such as cn=mq-admins,ou=groups,dc=example,dc=org=admin or mq-admins=admin"
	for items := listItem.FindAllString(list, -1); len(items) > 0; {
		length := 1
		end := slices.IndexFunc(items, dnEnd.MatchString)
		isDN := end >= 0 && dnStart.MatchString(items[0])
		if isDN {
			length = end + 1
		} else if rest := strings.Join(items, ","); dnWithoutRole.MatchString(rest) {
			return nil, append(faults, Fault(flag, rest, "a DN without a role", allowed))
		}
		pair := input.Trim(strings.Join(items[:length], ","))
		items = items[length:]
		at := strings.LastIndex(pair, "=")
		group := input.Trim(pair[:max(at, 0)])
		role := input.Trim(pair[at+1:])
		severalPairs := (!isDN && strings.Contains(group, "=")) || runOnDNs.MatchString(group)
		if group == "" || role == "" || severalPairs {
			faults = append(faults, Fault(flag, pair, "not GROUP=ROLE", allowed))
		}
		if roles == nil {
			roles = map[string][]string{}
		}
		roles[group] = append(roles[group], role)
	}
	if roles == nil && list != "" {
		faults = append(faults, Fault(flag, list, "not GROUP=ROLE", allowed))
	}
	return roles, faults
}

// bareGroupsWarning returns the warning for a value of ldap-roles that names groups without their DNs, or "".
func bareGroupsWarning(list string) string {
	roles, faults := parseRoles("ldap-roles", list)
	bare := slices.DeleteFunc(slices.Sorted(maps.Keys(roles)), func(group string) bool {
		return group == "*" || strings.Contains(group, "=")
	})
	if len(bare) == 0 || len(faults) > 0 {
		return ""
	}
	return fmt.Sprintf("a bare name matches every group of that name under ldap-group-base; write the DN of %.300s",
		strings.Join(bare, ", "))
}

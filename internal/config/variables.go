package config

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/input"
)

const envPrefix = "ONCEMQ_"

// InImage names the variable that our container image sets, in the form that EnvName takes. It is not a setting.
const InImage = "in-image"

// commandFlags are the flags, other than settings, that the commands also read from the environment.
var commandFlags = []string{
	"config", "context", "admin-token-file", "admin-ca", "admin-cert", "admin-key", "admin-user",
	"admin-user-password-file",
}

var (
	// kubernetesVariable matches the NAME=VALUE pairs that a pod gets for a Service whose name begins with oncemq.
	kubernetesVariable = regexp.MustCompile(
		`^\w+_(SERVICE_(HOST|PORT\w*)=|PORT_\d+_(TCP|UDP|SCTP)\w*=|PORT=(tcp|udp|sctp)://)`)
	// toolVariable matches the names that the demo and the project's tests use, and pass on to their nodes.
	toolVariable = regexp.MustCompile(`^` + envPrefix + `((DEMO|FAULTS|SOAK|TEST)_\w+|` +
		`CATCHUP|DEB|FIXTURE|KEYCLOAK|LONG|LOSSES|SCREENSHOTS|SEED|SETUP|TOOLS)$`)
)

// UnknownVariables returns a sentence for each variable that looks like a setting but is none. environ has NAME=VALUE
// pairs, as from os.Environ. The sentences never contain a value, which might be a secret.
func UnknownVariables(environ []string) (all []string) {
	var known []string
	for _, s := range Settings() {
		known = append(known, s.Name)
	}
	known = append(known, commandFlags...)
	known = append(known, InImage)
	for _, pair := range slices.Sorted(slices.Values(environ)) {
		name, value, _ := strings.Cut(pair, "=")
		typed, ours := strings.CutPrefix(strings.ToUpper(name), envPrefix)
		if !ours || value == "" || kubernetesVariable.MatchString(pair) || toolVariable.MatchString(name) ||
			slices.ContainsFunc(known, func(flag string) bool { return EnvName(flag) == name }) {
			continue
		}
		all = append(all, fmt.Sprintf("$%.100s has no effect: there is no such setting%s", name, suggest(typed, known)))
	}
	return all
}

// suggest is DidYouMean for the part of a variable's name after the prefix.
func suggest(typed string, flags []string) string {
	_, quoted, found := strings.Cut(input.DidYouMean(strings.ReplaceAll(typed, "_", "-"), flags), `"`)
	if !found {
		return ""
	}
	return fmt.Sprintf("; did you mean %s?", EnvName(strings.TrimSuffix(quoted, `"?`)))
}

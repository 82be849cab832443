package config

import (
	"maps"
	"net"
	"regexp"
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/input"
)

// DefaultIssuer stands for the issuer without a name in the folder of oidc-keys.
const DefaultIssuer = "default"

// Issuer is a provider of access tokens.
type Issuer struct {
	// Name is empty for at most one issuer.
	Name, URL                          string
	Audiences, UserClaims, RolesClaims []string
}

// Contactable reports whether keys can safely be fetched from the issuer.
func (x *Issuer) Contactable() bool {
	u := parseURL(x.URL)
	return u.Scheme == "https" || (u.Scheme == "http" && Loopback("", net.JoinHostPort(u.Hostname(), "80")) == nil)
}

// These expressions are read only.
var (
	issuerName = regexp.MustCompile(`^[\w-]+$`)
	runOnURLs  = regexp.MustCompile(`[;\s].*://`)
)

// cutIssuerName splits NAME=VALUE. An item of another form has no name.
func cutIssuerName(item string) (name, value string) {
	if name, value, ok := input.Assignment(item); ok && issuerName.MatchString(name) {
		return name, value
	}
	return "", item
}

// parseIssuers quotes no URL, because an invalid one may hold a password.
func (l *Logins) parseIssuers() (faults []error) {
	for _, item := range input.List(l.OIDCIssuer) {
		var x Issuer
		x.Name, x.URL = cutIssuerName(item)
		clashes := func(other Issuer) bool { return other.Name == x.Name || other.URL == x.URL }
		switch {
		case runOnURLs.MatchString(x.URL):
			faults = append(faults, Fault("oidc-issuer", "…", "not one URL", "commas between the issuers"))
		case x.URL == "" || (l.OIDCKeys == "" && !x.Contactable()):
			faults = append(faults, Fault("oidc-issuer", "…", "not a provider's URL",
				"https://HOST/PATH, or http:// on loopback"))
		case x.Name == DefaultIssuer || slices.ContainsFunc(l.Issuers, clashes):
			faults = append(faults, Fault("oidc-issuer", "…", "each issuer needs its own URL, and a name that keeps its "+
				"users apart", "one URL, and further ones as NAME=URL with any name but "+DefaultIssuer))
		}
		l.Issuers = append(l.Issuers, x)
	}
	for i := range l.Issuers {
		x := &l.Issuers[i]
		x.Audiences = l.valuesFor(x.Name, l.OIDCAudience)
		x.UserClaims = l.valuesFor(x.Name, l.OIDCUserClaim, "sub")
		x.RolesClaims = l.valuesFor(x.Name, l.OIDCRolesClaim, "groups")
		if x.Audiences == nil && l.OIDCAudience != "" {
			faults = append(faults, Fault("oidc-audience", l.OIDCAudience, "an issuer has no audience",
				"AUDIENCE for all issuers, or NAME=AUDIENCE for each"))
		}
	}
	return slices.Concat(faults, l.checkGroupsHaveIssuers(), l.checkIssuerNames("oidc-audience", l.OIDCAudience),
		l.checkIssuerNames("oidc-user-claim", l.OIDCUserClaim), l.checkIssuerNames("oidc-roles-claim", l.OIDCRolesClaim))
}

func (l *Logins) hasIssuer(name string) bool {
	return slices.ContainsFunc(l.Issuers, func(x Issuer) bool { return x.Name == name })
}

// valuesFor returns the items of a list that name an issuer, or else those that name none, or else the defaults.
func (l *Logins) valuesFor(issuer, list string, defaults ...string) []string {
	var own, common []string
	for _, item := range input.List(list) {
		switch name, value := cutIssuerName(item); {
		case item == "":
		case name == "" || !l.hasIssuer(name):
			common = append(common, item)
		case name == issuer && value != "":
			own = append(own, value)
		}
	}
	switch {
	case own != nil:
		return own
	case common != nil:
		return common
	}
	return defaults
}

// checkIssuerNames finds misspelled names. If no issuer has a name, an equals sign is part of the value.
func (l *Logins) checkIssuerNames(flag, list string) (faults []error) {
	named := slices.ContainsFunc(l.Issuers, func(x Issuer) bool { return x.Name != "" })
	for _, item := range input.List(list) {
		if name, _ := cutIssuerName(item); name != "" && named && !l.hasIssuer(name) {
			faults = append(faults, Fault(flag, item, "no issuer has that name", "a name from --oidc-issuer"))
		}
	}
	return faults
}

// checkGroupsHaveIssuers finds the groups of OIDCRoles that no token can have.
func (l *Logins) checkGroupsHaveIssuers() (faults []error) {
	if len(l.Issuers) == 0 || l.hasIssuer("") {
		return nil
	}
	for _, group := range slices.Sorted(maps.Keys(l.OIDCRoles)) {
		name, _, qualified := strings.Cut(group, ":")
		if !qualified || !l.hasIssuer(name) {
			faults = append(faults, Fault("oidc-roles", group, "the group belongs to no issuer",
				"NAME:GROUP=ROLE, with a name from --oidc-issuer"))
		}
	}
	return faults
}

func (l *Logins) parseSignOnParameters() (faults []error) {
	own := []string{
		"client_id", "redirect_uri", "response_type", "scope", "state", "code_challenge", "code_challenge_method",
	}
	for _, item := range input.List(l.OIDCSignOnParameters) {
		name, value, _ := input.Assignment(item)
		if name == "" || value == "" || slices.Contains(own, name) {
			faults = append(faults, Fault("oidc-sign-on-parameters", item, "not an additional parameter",
				"pairs such as audience=https://mq.example.org"))
		}
		if l.SignOnParameters == nil {
			l.SignOnParameters = map[string]string{}
		}
		l.SignOnParameters[name] = value
	}
	return faults
}

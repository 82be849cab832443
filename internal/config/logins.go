package config

import (
	"cmp"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/oncemq/oncemq/internal/input"
)

// LoginFlags is the unparsed form of Logins.
type LoginFlags struct {
	LoginTexts
	LDAPURL, LDAPRoles, OIDCRoles, TLSMinVersion string
	Scram                                        bool
	LoginRecheck                                 time.Duration

	// plainGiven and scramGiven are set if a source has a value for that switch.
	plainGiven, scramGiven bool
}

// LoginTexts are the settings for logins that need no parsing. Their help describes them.
type LoginTexts struct {
	LDAPCA, LDAPBindDN, LDAPPasswordFile, LDAPBase, LDAPUserAttribute, LDAPUserFilter string
	LDAPGroupBase, LDAPGroupFilter                                                    string
	OIDCIssuer, OIDCAudience, OIDCCA, OIDCUserClaim, OIDCRolesClaim                   string
	OIDCKeys, OIDCSignOnParameters                                                    string
	OIDCClientID, OIDCClientSecretFile, OIDCScopes, TLSSubjects                       string
}

// Logins holds the settings for external users and for the ways to log in. All of them can be reloaded.
type Logins struct {
	LoginTexts
	LDAPURLs []*url.URL
	// Issuers are the providers of tokens. The console uses the first, with SignOnParameters.
	Issuers          []Issuer
	SignOnParameters map[string]string
	// LDAPRoles and OIDCRoles list the roles of each group.
	LDAPRoles, OIDCRoles map[string][]string
	LoginRecheck         time.Duration
	// NoPlain and NoScram are set if sasl-plain or sasl-scram was switched off, and TLS12 if clients may use TLS 1.2.
	NoPlain, NoScram, TLS12 bool
}

// optionalSwitch is the field of a switch whose default is neither true nor false.
type optionalSwitch struct{ on, given *bool }

func (f *LoginFlags) loginSettings() []Setting {
	const file = Reloads | Path
	return []Setting{
		{"sasl-scram", "", Switch | Reloads, optionalSwitch{&f.Scram, &f.scramGiven}, "offer SCRAM; switch it off if " +
			"clients of external users would choose it, as Qpid JMS does (default: true)"},
		{"tls-min-version", "", Reloads, &f.TLSMinVersion, "oldest TLS `VERSION` of the client and admin listeners: " +
			"1.3, or 1.2 with ECDHE and AEAD ciphers (default: 1.3)"},
		{"tls-subjects", "", file, &f.TLSSubjects, "`FILE` with lines of USER=SUBJECT, which map client certificates to " +
			"users"},
		{"login-recheck", "", Reloads, &f.LoginRecheck, "`TIME` between look-ups of the directory users that are logged " +
			"in, 1s to 1h (default: 1m)"},
		{"ldap-url", "", Reloads, &f.LDAPURL, "comma-separated `URLS` of the directory's servers: ldaps://HOST, or " +
			"ldap://HOST for StartTLS"},
		{"ldap-ca", "", file, &f.LDAPCA, "PEM `FILE` with the CAs of those servers (default: the system's)"},
		{"ldap-bind-dn", "", Reloads, &f.LDAPBindDN, "`DN` of the account that searches (default: anonymous)"},
		{"ldap-password-file", "", file, &f.LDAPPasswordFile, "`FILE` with the password of --ldap-bind-dn"},
		{"ldap-base", "", Reloads, &f.LDAPBase, "`DN` under which the users are"},
		{"ldap-user-attribute", "", Reloads, &f.LDAPUserAttribute, "`ATTRIBUTE` with a user's name; sAMAccountName " +
			"selects the conventions of Active Directory (default: uid)"},
		{"ldap-user-filter", "", Reloads, &f.LDAPUserFilter, "`FILTER` that finds the user {name} (default: by " +
			"--ldap-user-attribute)"},
		{"ldap-group-base", "", Reloads, &f.LDAPGroupBase, "`DN` under which the groups are (default: --ldap-base)"},
		{"ldap-group-filter", "", Reloads, &f.LDAPGroupFilter, "`FILTER` that finds the groups of {dn} or {name}, or " +
			"memberOf (default: by member, uniqueMember and memberUid; memberOf for Active Directory)"},
		{"ldap-roles", "", Reloads, &f.LDAPRoles, "comma-separated `GROUP=ROLE` pairs; a group is a DN, a bare name, or " +
			"* for every account"},
		{"oidc-issuer", "", Reloads, &f.OIDCIssuer, "`URL` of the OpenID Connect provider, as in its tokens' claim iss; " +
			"further ones follow as NAME=URL, with commas"},
		{"oidc-audience", "", Reloads, &f.OIDCAudience, "comma-separated `AUDIENCES`, one of which a token must have; " +
			"NAME=AUDIENCE is for that issuer"},
		{"oidc-ca", "", file, &f.OIDCCA, "PEM `FILE` with the CAs of the providers (default: the system's)"},
		{"oidc-keys", "", file, &f.OIDCKeys, "`FILE` with the issuer's public keys as JWKS or PEM, or a folder with a " +
			"file NAME.keys for some of several issuers (default: ask the provider)"},
		{"oidc-user-claim", "", Reloads, &f.OIDCUserClaim, "comma-separated `CLAIMS`, of which the first in a token names " +
			"the user; users must be unable to change it; NAME=CLAIM is for that issuer (default: sub)"},
		{"oidc-roles-claim", "", Reloads, &f.OIDCRolesClaim, "comma-separated `CLAIMS` that list the user's groups, such " +
			"as realm_access.roles; NAME=CLAIM is for that issuer (default: groups)"},
		{"oidc-roles", "", Reloads, &f.OIDCRoles, "comma-separated `GROUP=ROLE` pairs; the group * is every token; " +
			"write NAME:GROUP for an issuer with a name"},
		{"oidc-sign-on-parameters", "", Reloads, &f.OIDCSignOnParameters, "comma-separated `NAME=VALUE` pairs that the " +
			"console adds to its authorization request, such as Auth0's audience"},
		{"oidc-client-id", "", Reloads, &f.OIDCClientID, "client `ID` for the console's single sign-on (default: none)"},
		{"oidc-client-secret-file", "", file, &f.OIDCClientSecretFile, "`FILE` with that client's secret, if it has one"},
		{"oidc-scopes", "", Reloads, &f.OIDCScopes, "comma-separated `SCOPES` that the console asks for (default: openid)"},
	}
}

func (s *Serve) parseLogins(f *LoginFlags) (faults []error) {
	l := &s.Logins
	*l = Logins{
		LoginTexts: f.LoginTexts, LoginRecheck: f.LoginRecheck, NoPlain: f.plainGiven && !s.Plain,
		NoScram: f.scramGiven && !f.Scram, TLS12: f.TLSMinVersion == "1.2",
	}
	fault := func(flag, value, why, allowed string) { faults = append(faults, Fault(flag, value, why, allowed)) }
	if !slices.Contains([]string{"", "1.2", "1.3"}, f.TLSMinVersion) {
		fault("tls-min-version", f.TLSMinVersion, "not a supported version", "1.2 or 1.3")
	}
	if f.LoginRecheck != 0 && (f.LoginRecheck < time.Second || f.LoginRecheck > time.Hour) {
		fault("login-recheck", f.LoginRecheck.String(), "out of range", "1s to 1h")
	}
	// An invalid URL is not quoted, because it may hold a password.
	for _, item := range input.List(f.LDAPURL) {
		u := parseURL(item)
		if (u.Scheme != "ldap" && u.Scheme != "ldaps") || strings.Trim(u.Path, "/") != "" {
			fault("ldap-url", "…", "not a server's URL", "ldaps://HOST[:PORT] or ldap://HOST[:PORT], with commas")
		}
		l.LDAPURLs = append(l.LDAPURLs, u)
	}
	for _, r := range [][4]string{
		{"ldap-url", f.LDAPURL, "ldap-base", f.LDAPBase},
		{"ldap-url", f.LDAPURL, "ldap-roles", f.LDAPRoles},
		{"ldap-bind-dn", f.LDAPBindDN, "ldap-password-file", f.LDAPPasswordFile},
		{"ldap-password-file", f.LDAPPasswordFile, "ldap-bind-dn", f.LDAPBindDN},
		{"oidc-issuer", f.OIDCIssuer, "oidc-audience", f.OIDCAudience},
		{"oidc-issuer", f.OIDCIssuer, "oidc-roles", f.OIDCRoles},
	} {
		if r[1] != "" && r[3] == "" {
			fault(r[2], "", "--"+r[0]+" needs it", `see "oncemq serve --help"`)
		}
	}
	var ldapFaults, oidcFaults []error
	l.LDAPRoles, ldapFaults = parseRoles("ldap-roles", f.LDAPRoles)
	l.OIDCRoles, oidcFaults = parseRoles("oidc-roles", f.OIDCRoles)
	return slices.Concat(faults, ldapFaults, oidcFaults, l.parseIssuers(), l.parseSignOnParameters())
}

// parseURL returns an empty URL unless text has a host, and no credentials or query.
func parseURL(text string) *url.URL {
	u, err := url.Parse(text)
	if err != nil || u.Hostname() == "" || u.User != nil || u.RawQuery != "" {
		return &url.URL{}
	}
	return u
}

func (s *Serve) ignoredForLogins() (all []ignoreRule) {
	for _, x := range new(LoginFlags).loginSettings() {
		all = append(all,
			ignoreRule{x.Name, strings.HasPrefix(x.Name, "ldap-") && s.LDAPURLs == nil, "ldap-url is not set"},
			ignoreRule{x.Name, strings.HasPrefix(x.Name, "oidc-") && s.OIDCIssuer == "", "oidc-issuer is not set"})
	}
	return append(all,
		ignoreRule{"tls-subjects", s.TLSClientCA == "", "tls-client-ca is not set"},
		ignoreRule{"tls-min-version", cmp.Or(s.ListenTLS, s.ListenWSS, s.AdminTLS) == "", "there is no TLS listener"})
}

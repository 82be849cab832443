package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestRolesCanNameGroupsByDN(t *testing.T) {
	for list, want := range map[string]string{
		"apps=client, MQ Apps = admin":                    "map[MQ Apps:[admin] apps:[client]]",
		"a=client,cn=x,ou=y,dc=org=admin,b=monitor":       "map[a:[client] b:[monitor] cn=x,ou=y,dc=org:[admin]]",
		`CN=Smith\, J, O=Shop = admin,cn=b,o=Shop=client`: `map[CN=Smith\, J, O=Shop:[admin] cn=b,o=Shop:[client]]`,
		`CORP\ops=admin,cn=client`:                        `map[CORP\ops:[admin] cn:[client]]`,
		"cn=x,ou=y,dc=org":                                "a DN without a role",
		"cn=x,dc=org,cn=y,dc=org=admin":                   "not GROUP=ROLE",
		"cn=x,dc=org,a=client,cn=y,dc=org=admin":          "not GROUP=ROLE",
		"cn=x,o=a=admin;cn=y,o=a=client":                  "not GROUP=ROLE",
		"cn=x,o=a=admin cn=y,o=a=client":                  "not GROUP=ROLE",
		",":                                               "not GROUP=ROLE",
		"cn=x,dc=org=":                                    "not GROUP=ROLE",
		"apps=client=admin":                               "not GROUP=ROLE",
		"apps":                                            "not GROUP=ROLE",
	} {
		roles, faults := parseRoles("ldap-roles", list)
		got := fmt.Sprint(roles)
		if faults != nil {
			got = fmt.Sprint(faults)
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", list, got, want)
		}
	}
}

func TestSeveralIssuersNeedNamesAndAudiences(t *testing.T) {
	for _, x := range [][3]string{
		{"https://a,https://b", "mq", "a name that keeps its users apart"},
		{"https://a,b=https://a", "mq", "its own URL"},
		{"https://a,b=http://b.test", "mq", "not a provider's URL"},
		{"https://a,b=https://b", "b=mq", "an issuer has no audience"},
		{"https://a,b=https://b", "mq,c=mq", "no issuer has that name"},
		{"b=https://b", "c=mq", "no issuer has that name"},
		{"b=https://b", "mq", "the group belongs to no issuer"},
		{"https://a/ b=https://b", "mq", "commas between"},
	} {
		l := Logins{LoginTexts: LoginTexts{OIDCIssuer: x[0], OIDCAudience: x[1]}}
		l.OIDCRoles = map[string][]string{"shop": {"client"}}
		if got := fmt.Sprint(l.parseIssuers()); !strings.Contains(got, x[2]) {
			t.Errorf("%q: %s", x, got)
		}
	}
}

func TestCommaSeparatesAudiences(t *testing.T) {
	var l Logins
	l.OIDCIssuer = "https://a"
	l.OIDCAudience = "mq,prod"
	if faults := l.parseIssuers(); len(faults) > 0 || strings.Join(l.Issuers[0].Audiences, " ") != "mq prod" {
		t.Errorf("got %+v, %v", l.Issuers, faults)
	}
}

package directory

import (
	"fmt"
	"strings"

	"github.com/go-ldap/ldap/v3"

	"github.com/oncemq/oncemq/internal/security/auth"
)

// principalName is the attribute in which Windows gives an account's name as DOMAIN\NAME.
const principalName = "msDS-PrincipalName"

// checkDomain denies an account of Active Directory unless typed is the DNS or NetBIOS name of its domain.
func (s search) checkDomain(account *ldap.Entry, typed string) error {
	if typed == dnsDomain(account.DN) {
		return nil
	}
	own, err := s.netBIOSDomain(account)
	if err == nil && !strings.EqualFold(typed, own) {
		return fmt.Errorf("%w: the account is in the domain %q, not in %q", auth.ErrDenied, own, typed)
	}
	return err
}

// netBIOSDomain returns the short name of an account's domain. If the directory does not tell, that is the first label
// of the DNS name, as it is by default.
func (s search) netBIOSDomain(account *ldap.Entry) (string, error) {
	if name, _, ok := strings.Cut(account.GetEqualFoldAttributeValue(principalName), `\`); ok {
		return name, nil
	}
	const configuration, shortName = "configurationNamingContext", "nETBIOSName"
	domain := dnsDomain(account.DN)
	label, _, _ := strings.Cut(domain, ".")
	root, err := s.entry("", configuration)
	if root == nil || root.GetEqualFoldAttributeValue(configuration) == "" {
		return label, err
	}
	found, err := s.entries("CN=Partitions,"+root.GetEqualFoldAttributeValue(configuration), ldap.ScopeSingleLevel,
		fill("(&(dnsRoot={name})("+shortName+"=*))", domain, ""), shortName)
	if len(found) == 0 {
		return label, err
	}
	return found[0].GetEqualFoldAttributeValue(shortName), nil
}

// dnsDomain returns the DNS name that the dc components of a DN spell, in lower case.
func dnsDomain(text string) string {
	dn, err := ldap.ParseDN(text)
	if err != nil {
		return ""
	}
	var labels []string
	for _, rdn := range dn.RDNs {
		if a := rdn.Attributes[0]; strings.EqualFold(a.Type, "dc") {
			labels = append(labels, strings.ToLower(a.Value))
		}
	}
	return strings.Join(labels, ".")
}

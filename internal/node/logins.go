package node

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/oncemq/oncemq/internal/config"
	"github.com/oncemq/oncemq/internal/input"
	"github.com/oncemq/oncemq/internal/security/auth"
	"github.com/oncemq/oncemq/internal/security/certs"
	"github.com/oncemq/oncemq/internal/security/directory"
	"github.com/oncemq/oncemq/internal/security/logins"
	"github.com/oncemq/oncemq/internal/security/openid"
)

// loadLogins reads the files that the settings for logins name. It contacts no server, so that a node can start and
// reload while a source is down.
func loadLogins(cfg *config.Serve) (s *logins.Settings, err error) {
	s = &logins.Settings{
		OIDCRoles: cfg.OIDCRoles, Recheck: cmp.Or(cfg.LoginRecheck, time.Minute),
		Plain: cfg.Plain, NoPlain: cfg.NoPlain, NoScram: cfg.NoScram,
	}
	if cfg.TLSSubjects != "" {
		text, err := input.ReadFile(context.Background(), cfg.TLSSubjects, input.MaxSettings)
		if err != nil {
			return nil, fmt.Errorf("tls-subjects: %w", err)
		}
		if s.Subjects, err = directory.ParseSubjects(string(text)); err != nil {
			return nil, fmt.Errorf("tls-subjects: %s: %w", cfg.TLSSubjects, err)
		}
	}
	var secure *tls.Config
	if cfg.LDAPURLs != nil {
		if secure, s.LDAPCAs, err = certs.OutboundWithCAs(cfg.LDAPCA); err != nil {
			return nil, fmt.Errorf("ldap-ca: %w", err)
		}
		if s.Directory, err = loadDirectory(&cfg.Logins, secure); err != nil {
			return nil, err
		}
		if s.LDAPRoles, err = rolesByGroupKey(s.Directory, cfg.LDAPRoles); err != nil {
			return nil, err
		}
	}
	if cfg.OIDCIssuer != "" {
		if secure, s.OIDCCAs, err = certs.OutboundWithCAs(cfg.OIDCCA); err != nil {
			return nil, fmt.Errorf("oidc-ca: %w", err)
		}
		s.Providers, err = loadProviders(&cfg.Logins, secure)
	}
	return s, err
}

func loadDirectory(l *config.Logins, secure *tls.Config) (*directory.Directory, error) {
	password, err := secretIn("ldap-password-file", l.LDAPPasswordFile)
	if err != nil {
		return nil, err
	}
	return directory.New(directory.Config{
		URLs: l.LDAPURLs, TLS: secure, BindDN: l.LDAPBindDN, BindPassword: password, Base: l.LDAPBase,
		GroupBase: l.LDAPGroupBase, UserAttribute: l.LDAPUserAttribute, UserFilter: l.LDAPUserFilter,
		GroupFilter: l.LDAPGroupFilter,
	})
}

func rolesByGroupKey(d *directory.Directory, byGroup map[string][]string) (map[string][]string, error) {
	byKey := map[string][]string{}
	for group, roles := range byGroup {
		key, err := d.GroupKey(group)
		if err != nil {
			return nil, fmt.Errorf("ldap-roles: %w", err)
		}
		byKey[key] = append(byKey[key], roles...)
	}
	return byKey, nil
}

func loadProviders(l *config.Logins, secure *tls.Config) (all openid.Providers, err error) {
	secret, err := secretIn("oidc-client-secret-file", l.OIDCClientSecretFile)
	if err != nil {
		return nil, err
	}
	files, err := keyFiles(l)
	if err != nil {
		return nil, fmt.Errorf("oidc-keys: %w", err)
	}
	if l.OIDCClientID != "" && files[0] != "" {
		return nil, errors.New("oidc-client-id: the console must contact the first issuer, so that cannot use oidc-keys")
	}
	for i, x := range l.Issuers {
		cfg := openid.Config{
			Name: x.Name, Issuer: x.URL, Audiences: x.Audiences, KeysFile: files[i], TLS: secure,
			UserClaims: x.UserClaims, RolesClaims: x.RolesClaims,
		}
		if i == 0 {
			cfg.ClientID = l.OIDCClientID
			cfg.ClientSecret = secret
			cfg.Scopes = input.List(cmp.Or(l.OIDCScopes, "openid"))
			cfg.Parameters = l.SignOnParameters
		}
		p, err := openid.New(cfg)
		if err != nil {
			return nil, fmt.Errorf("oidc-keys: %w", err)
		}
		all = append(all, p)
	}
	return all, nil
}

// keyFiles returns the file with the keys of each issuer, or "" if the issuer is asked for them. Issuers never share a
// file, because each could then sign for the other.
func keyFiles(l *config.Logins) ([]string, error) {
	files := make([]string, len(l.Issuers))
	if l.OIDCKeys == "" {
		return files, nil
	}
	switch info, err := os.Stat(l.OIDCKeys); {
	case err != nil:
		return nil, err
	case !info.IsDir() && len(files) == 1:
		return []string{l.OIDCKeys}, nil
	case !info.IsDir():
		return nil, errors.New("with several issuers, it must be a folder with files named NAME.keys")
	}
	for i, x := range l.Issuers {
		name := filepath.Join(l.OIDCKeys, cmp.Or(x.Name, config.DefaultIssuer)+".keys")
		if _, err := os.Stat(name); !errors.Is(err, os.ErrNotExist) || !x.Contactable() {
			files[i] = name
		}
	}
	if slices.Max(files) == "" {
		return nil, fmt.Errorf("%s has neither %s.keys nor NAME.keys for any issuer", l.OIDCKeys, config.DefaultIssuer)
	}
	return files, nil
}

// secretIn returns the first line of a file, or nothing if file is empty.
func secretIn(setting, file string) (auth.Password, error) {
	if file == "" {
		return "", nil
	}
	text, err := input.FromFile(context.Background(), file, input.Password)
	if err != nil {
		return "", fmt.Errorf("%s: %w", setting, err)
	}
	return auth.Password(input.Trim(text)), nil
}

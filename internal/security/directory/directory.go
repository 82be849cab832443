// Package directory finds accounts and their groups in an LDAP directory, and checks their passwords.
//
// Every connection uses TLS. An empty password is never sent, because a directory takes it for an anonymous bind and
// reports success. Names enter filters only escaped, and a DN is never built from one. Referrals are not followed, so
// no password goes to a server that the operator has not named. The package knows nothing of roles or the cluster.
package directory

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"github.com/go-ldap/ldap/v3"

	"github.com/oncemq/oncemq/internal/security/auth"
)

const (
	// stepTimeout limits connecting to a server, and each request.
	stepTimeout = 3 * time.Second
	// MemberOf as Config.GroupFilter reads the attribute of that name instead of searching for groups.
	MemberOf = "memberOf"
	// accountName is Active Directory's attribute for a login name. It selects that directory's conventions.
	accountName = "sAMAccountName"
)

// Config describes a directory. Only URLs, TLS and Base are required.
type Config struct {
	// URLs are servers with the same contents. ldap:// uses StartTLS.
	URLs []*url.URL
	TLS  *tls.Config
	// BindDN and BindPassword are the account that searches. Without them, searches are anonymous.
	BindDN       string
	BindPassword auth.Password
	// Base is the subtree of the users, and GroupBase that of the groups that count.
	Base, GroupBase string
	// UserAttribute holds an account's name.
	UserAttribute string
	// UserFilter finds the account {name}. GroupFilter finds the groups that have the member {dn} or {name}.
	UserFilter, GroupFilter string
}

// Directory is safe for concurrent use. It keeps no connection between calls.
type Directory struct {
	cfg       Config
	groupBase *ldap.DN
	active    bool         // it follows the conventions of Active Directory
	first     atomic.Int64 // the index of the server to try first
}

// Account is a user of the directory.
type Account struct {
	// Name is the value of Config.UserAttribute in lower case, however the user has spelled it.
	Name string
	// Groups are the names of its groups under Config.GroupBase, including those that it is in through others.
	Groups []string
}

// New checks cfg without contacting a server. Its errors name the setting at fault.
func New(cfg Config) (*Directory, error) {
	d := &Directory{active: strings.EqualFold(cfg.UserAttribute, accountName)}
	cfg.UserAttribute = cmp.Or(cfg.UserAttribute, "uid")
	users, groups := "("+cfg.UserAttribute+"={name})", "(|(member={dn})(uniqueMember={dn})(memberUid={name}))"
	if d.active {
		users, groups = "(&(objectClass=user)(|"+users+"(userPrincipalName={name})))", MemberOf
	}
	cfg.UserFilter, cfg.GroupFilter = cmp.Or(cfg.UserFilter, users), cmp.Or(cfg.GroupFilter, groups)
	d.cfg = cfg
	_, err := ldap.ParseDN(cfg.Base)
	if err != nil {
		return nil, fmt.Errorf("ldap-base %q is not a DN such as dc=example,dc=org: %w", cfg.Base, err)
	}
	if d.cfg.GroupBase = cmp.Or(cfg.GroupBase, cfg.Base); !isFilter(cfg.UserFilter, "{name}") {
		return nil, fmt.Errorf("ldap-user-filter %q is not a filter such as (uid={name})", cfg.UserFilter)
	}
	if d.groupBase, err = ldap.ParseDN(d.cfg.GroupBase); err != nil {
		return nil, fmt.Errorf("ldap-group-base %q is not a DN such as ou=groups,dc=example,dc=org: %w", cfg.GroupBase, err)
	}
	if !d.followsMemberOf() && !isFilter(cfg.GroupFilter, "{dn}") && !isFilter(cfg.GroupFilter, "{name}") {
		return nil, fmt.Errorf("ldap-group-filter %q is neither memberOf nor a filter such as (member={dn})",
			cfg.GroupFilter)
	}
	return d, nil
}

func isFilter(filter, placeholder string) bool {
	_, err := ldap.CompileFilter(filter)
	return err == nil && strings.Contains(filter, placeholder)
}

func (d *Directory) followsMemberOf() bool { return strings.EqualFold(d.cfg.GroupFilter, MemberOf) }

// Fold returns the form of a typed name that is searched for: in lower case, with single spaces, and for Active
// Directory without a leading DOMAIN\.
func (d *Directory) Fold(name string) string {
	if _, bare, ok := strings.Cut(name, `\`); ok && d.active {
		name = bare
	}
	return strings.ToLower(strings.Join(strings.Fields(name), " "))
}

// Find returns the account with a name, and checks its password unless that is nil. An error wraps auth.ErrDenied if
// the directory has answered that the account is missing or disabled, or that the password is wrong. Any other failure
// wraps auth.ErrLater.
func (d *Directory) Find(ctx context.Context, name string, password *auth.Password, note auth.Trace) (Account, error) {
	if password != nil && *password == "" {
		return Account{}, fmt.Errorf("%w: the password is empty", auth.ErrDenied)
	}
	var failures []error
	for i, first := 0, int(d.first.Load()); i < len(d.cfg.URLs) && ctx.Err() == nil; i++ {
		at := (first + i) % len(d.cfg.URLs)
		account, err := d.ask(ctx, d.cfg.URLs[at], d.Fold(name), password, note)
		if err == nil || errors.Is(err, auth.ErrDenied) {
			return account, err
		}
		note("server", "%s failed: %v", d.cfg.URLs[at], err)
		failures = append(failures, fmt.Errorf("%s: %w", d.cfg.URLs[at], err))
		d.first.CompareAndSwap(int64(at), int64((at+1)%len(d.cfg.URLs)))
	}
	return Account{}, fmt.Errorf("%w: the directory failed: %w", auth.ErrLater,
		cmp.Or(errors.Join(failures...), ctx.Err()))
}

// ask does the work of Find on one server.
func (d *Directory) ask(
	ctx context.Context, server *url.URL, name string, password *auth.Password, note auth.Trace,
) (Account, error) {
	ctx, hangUp := context.WithCancel(ctx)
	defer hangUp()
	conn, err := d.connect(ctx, server)
	if err != nil {
		return Account{}, err
	}
	defer func() { hangUp(); _ = conn.Close() }() // nothing is left to send
	if d.cfg.BindDN != "" {
		if err := conn.Bind(d.cfg.BindDN, string(d.cfg.BindPassword)); err != nil {
			return Account{}, fmt.Errorf("binding as ldap-bind-dn: %w", err)
		}
	}
	note("server", "%s, searching as %s", server, cmp.Or(d.cfg.BindDN, "anonymous"))
	s := search{d, conn}
	entry, name, err := s.account(name, note)
	if err != nil {
		return Account{}, err
	}
	// The groups come first, because a user may not be allowed to read them.
	groups, err := s.groups(entry, name)
	if err != nil {
		return Account{}, err
	}
	note("groups", "%s", cmp.Or(strings.Join(groups, ", "), "none"))
	if password == nil {
		return Account{name, groups}, nil
	}
	err = conn.Bind(entry.DN, string(*password))
	if ldap.IsErrorAnyOf(err, ldap.LDAPResultInvalidCredentials, ldap.LDAPResultInappropriateAuthentication,
		ldap.LDAPResultConstraintViolation) {
		return Account{}, fmt.Errorf("%w: the directory refused the password: %w", auth.ErrDenied, err)
	} else if err != nil {
		return Account{}, fmt.Errorf("binding as the user: %w", err)
	}
	note("password", "correct")
	return Account{name, groups}, nil
}

// connect returns a connection with TLS, whose socket is closed when ctx ends.
func (d *Directory) connect(ctx context.Context, server *url.URL) (*ldap.Conn, error) {
	port, direct := "389", server.Scheme == "ldaps"
	if direct {
		port = "636"
	}
	dialer := net.Dialer{Timeout: stepTimeout}
	socket, err := dialer.DialContext(ctx, "tcp", net.JoinHostPort(server.Hostname(), cmp.Or(server.Port(), port)))
	if err != nil {
		return nil, err
	}
	hangUp := func() { _ = socket.Close() } // the pending call reports the failure
	context.AfterFunc(ctx, hangUp)
	defer time.AfterFunc(stepTimeout, hangUp).Stop()
	secure, layer := d.cfg.TLS.Clone(), socket
	if secure.ServerName = server.Hostname(); direct {
		client := tls.Client(socket, secure)
		if err := client.HandshakeContext(ctx); err != nil {
			return nil, fmt.Errorf("TLS: %w", err)
		}
		layer = client
	}
	conn := ldap.NewConn(layer, direct)
	conn.SetTimeout(stepTimeout)
	if conn.Start(); !direct {
		if err := conn.StartTLS(secure); err != nil {
			_ = conn.Close() // the first error matters
			return nil, fmt.Errorf("StartTLS: %w", err)
		}
	}
	return conn, nil
}

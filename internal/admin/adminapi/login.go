package adminapi

import (
	"strings"

	"github.com/oncemq/oncemq/internal/security/auth"
)

// Login is the body of POST /api/v1/session: a user and its password, a token, or the code of a single sign-on
// with the redirect and the verifier from its start.
type Login struct {
	User     string `json:"user,omitempty"`
	Password string `json:"password,omitempty"`
	Token    string `json:"token,omitempty"`
	Code     string `json:"code,omitempty"`
	Verifier string `json:"verifier,omitempty"`
	Redirect string `json:"redirect,omitempty"`
}

// Identity describes the caller. User is empty if the caller has not logged in.
type Identity struct {
	User string `json:"user"`
	// Dev reports that the node requires no authentication.
	Dev bool `json:"dev"`
	// SignOn reports that the node offers single sign-on.
	SignOn bool `json:"sign_on,omitempty"`
	// ClusterPermissions are the caller's permissions on $cluster, Permissions those on the address that the
	// request names, and AnyPermissions those that it has on at least one address.
	ClusterPermissions []string `json:"cluster_permissions"`
	Permissions        []string `json:"permissions"`
	AnyPermissions     []string `json:"any_permissions"`
	// CSRF is only in the answer to a login. Every later request must have it in the header X-Oncemq-Csrf.
	CSRF string `json:"csrf,omitempty"`
}

// LoginTest reports the steps of a login, and its result.
type LoginTest struct {
	Steps []LoginStep `json:"steps"`
	// Result is "ok", "denied" or "later". Reason explains the last two.
	Result string `json:"result"`
	Reason string `json:"reason,omitempty"`
	// Source is "local", "ldap" or "oidc", and User the name under which the cluster knows the account.
	Source string   `json:"source"`
	User   string   `json:"user"`
	Roles  []string `json:"roles"`
}

// LoginStep is one step of a LoginTest.
type LoginStep struct {
	Step   string `json:"step"`
	Detail string `json:"detail"`
}

// LoginTestBody has a password or access token to test. Without one, the account is only looked up.
type LoginTestBody struct {
	Password string `json:"password,omitempty"`
}

// SignOnBody has the URL to which the identity provider sends the browser back.
type SignOnBody struct {
	Redirect string `json:"redirect"`
}

const (
	// TokenFile is the file in a data directory that holds the node's own token. Anyone who can read it can
	// also read all of the node's data.
	TokenFile = "admin.token"
	// TokenPrefix starts every token, so that secret scanners can recognize one.
	TokenPrefix = "omq_"
)

// IsNodeToken reports whether token is a node's own, which no other node accepts.
func IsNodeToken(token auth.Password) bool { return strings.HasPrefix(string(token), TokenPrefix+".") }

package admin

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/security/auth"
	"github.com/oncemq/oncemq/internal/security/logins"
)

const (
	// CSRFHeader carries the second half of a login session's credentials. Browsers send a cookie to every port of a
	// host, so the cookie alone must be worth nothing.
	CSRFHeader = "X-Oncemq-Csrf"
	// sessionLifetime is how long a login lasts.
	sessionLifetime = 12 * time.Hour
	// maxSessionsPerUser bounds a user's sessions on one node. A further login ends the oldest.
	maxSessionsPerUser = 32
)

// credentials identify a caller: an API token, a verified password, or the names of a client certificate.
type credentials struct {
	token string
	// user has logged in with the password proved, unless it is an external one.
	user   string
	proved auth.PasswordID
	names  []string
	// external has a Source if user is an external one. failure is why that source has refused it, for the log.
	external logins.Identity
	failure  error
}

func (c credentials) identify(v *state.View, now time.Time) caller {
	if c.external.Source != "" {
		return identifyExternal(v, c.external)
	}
	if c.user == "" {
		return identify(v, c.token, c.names, now)
	}
	if u, ok := v.User(c.user); !ok || !c.proved.LogsIn(&u.Keys) {
		return caller{}
	}
	return caller{name: c.user, permit: v.Permit(c.user)}
}

// loginSession keeps credentials and not permissions, so that every change to the user applies to its next request.
type loginSession struct {
	credentials
	owner, csrf string
	expires     time.Time
	// release ends the rechecks of its login.
	release context.CancelFunc
	// renewed returns an external login with the roles of its latest token. It is nil for a local user.
	renewed func() logins.Identity
}

// current returns the credentials for the session's next request.
func (x *loginSession) current() credentials {
	c := x.credentials
	if x.renewed != nil {
		c.external = x.renewed()
	}
	return c
}

// sessionStore has this node's login sessions, in memory. The zero value is ready, and safe for concurrent use.
type sessionStore struct {
	logins *logins.Service // closes a session for good when its login ends

	mu sync.Mutex
	// byHash is keyed by the cookie's hash, so that the duration of a lookup reveals nothing about a cookie.
	byHash map[[sha256.Size]byte]*loginSession
}

// open starts a session, and returns the values of its cookie and of its CSRFHeader.
func (s *sessionStore) open(owner string, c credentials, now time.Time) (cookie, csrf string) {
	cookie, csrf = rand.Text(), rand.Text()
	s.mu.Lock()
	defer s.mu.Unlock()
	var own [][sha256.Size]byte
	for hash, x := range s.byHash {
		if now.After(x.expires) {
			delete(s.byHash, hash)
		} else if x.owner == owner {
			own = append(own, hash)
		}
	}
	if len(own) >= maxSessionsPerUser {
		oldest := slices.MinFunc(own, func(a, b [sha256.Size]byte) int {
			return s.byHash[a].expires.Compare(s.byHash[b].expires)
		})
		s.byHash[oldest].release()
		delete(s.byHash, oldest)
	}
	if s.byHash == nil {
		s.byHash = map[[sha256.Size]byte]*loginSession{}
	}
	x := &loginSession{credentials: c, owner: owner, csrf: csrf, expires: now.Add(sessionLifetime)}
	s.byHash[sha256.Sum256([]byte(cookie))] = x
	var held context.Context
	held, x.release = context.WithDeadline(context.Background(), x.expires)
	end := func(string) { s.close(x) }
	if c.external.Source != "" {
		x.renewed = s.logins.Hold(held, c.external, end)
	} else if c.user != "" {
		s.logins.HoldPassword(held, c.user, c.proved, end) // setting an ended password again must not revive it
	}
	return cookie, csrf
}

// find returns the session whose cookie and CSRFHeader the request has, or nil.
func (s *sessionStore) find(r *http.Request, now time.Time) *loginSession {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, cookie := range r.CookiesNamed(cookieName(r)) {
		x := s.byHash[sha256.Sum256([]byte(cookie.Value))]
		if x != nil && !now.After(x.expires) &&
			subtle.ConstantTimeCompare([]byte(x.csrf), []byte(r.Header.Get(CSRFHeader))) == 1 {
			return x
		}
	}
	return nil
}

func (s *sessionStore) close(x *loginSession) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for hash, other := range s.byHash {
		if other == x {
			x.release()
			delete(s.byHash, hash)
		}
	}
}

// cookieName includes the port, so that logins to several nodes on one host do not replace each other.
func cookieName(r *http.Request) string {
	name := "oncemq-session"
	if _, port, err := net.SplitHostPort(r.Host); err == nil {
		name += "-" + port
	}
	if r.TLS != nil {
		return "__Host-" + name
	}
	return name
}

// setSessionCookie sets the cookie until the browser closes, or removes it if value is empty.
func setSessionCookie(w http.ResponseWriter, r *http.Request, value string) {
	cookie := &http.Cookie{
		Name: cookieName(r), Value: value, Path: "/",
		HttpOnly: true, SameSite: http.SameSiteStrictMode, Secure: r.TLS != nil,
	}
	if value == "" {
		cookie.MaxAge = -1
	}
	http.SetCookie(w, cookie)
}

package admin

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/security/auth"
	"github.com/oncemq/oncemq/internal/security/logins"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// browser keeps a session's credentials as the console does.
type browser struct {
	t      *testing.T
	api    http.Handler
	url    string
	cookie *http.Cookie
	csrf   string
}

func (b *browser) do(method, path, body string, header ...string) *httptest.ResponseRecorder {
	r := httptest.NewRequest(method, b.url+"/api/v1/"+path, strings.NewReader(body))
	r.Header.Set("Content-Type", adminapi.JSONType)
	r.Header.Set(CSRFHeader, b.csrf)
	if b.cookie != nil {
		r.AddCookie(b.cookie)
	}
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	w := httptest.NewRecorder()
	b.api.ServeHTTP(w, r)
	return w
}

func (b *browser) want(status int, method, path, body string, header ...string) {
	b.t.Helper()
	if w := b.do(method, path, body, header...); w.Code != status {
		b.t.Errorf("%s %s %v: %d %s, want %d", method, path, header, w.Code, w.Body, status)
	}
}

func (b *browser) logIn(body string) {
	b.t.Helper()
	w := b.do("POST", "session", body)
	var identity adminapi.Identity
	if err := json.Unmarshal(w.Body.Bytes(), &identity); err != nil || w.Code != 200 {
		b.t.Fatalf("login: %d %s", w.Code, w.Body)
	}
	b.cookie, b.csrf = w.Result().Cookies()[0], identity.CSRF
}

// cutOff is a node that can lose its majority.
type cutOff struct {
	brokerNode
	alone *bool
}

func (n cutOff) Read(ctx context.Context, fn func(*state.View)) error {
	if *n.alone {
		return errors.New("no quorum")
	}
	return n.brokerNode.Read(ctx, fn)
}

const teamLogin = `{"user":"team","password":"first password"}`

func setPassword(b *broker, password auth.Password) {
	keys, err := auth.NewKeys(password, [16]byte{1}, 4096)
	testkit.Must(b.t, err)
	b.must(&command.UserPut{Rule: command.UserChange, Name: "team", Keys: keys})
}

// newBrowser returns a browser for a broker whose user "team" may view and create addresses.
func newBrowser(t *testing.T, dev bool) (_ *browser, _ *broker, alone *bool) {
	b := newBroker(t, command.Level, command.Grant{Pattern: "#", Perms: command.PermView | command.PermCreate})
	setPassword(b, "first password")
	alone = new(bool)
	api := Handler(Config{Node: cutOff{brokerNode{broker: b}, alone}, Dev: dev, Token: "omq_.OWN"})
	return &browser{t: t, api: api, url: "http://127.0.0.1:8161"}, b, alone
}

func TestASessionHasItsUsersPermissions(t *testing.T) {
	t.Parallel()
	for _, dev := range []bool{false, true} {
		web, _, _ := newBrowser(t, dev)
		web.logIn(teamLogin)
		if c := web.cookie; !c.HttpOnly || c.SameSite != http.SameSiteStrictMode {
			t.Errorf("cookie %v", c)
		}
		web.want(201, "PUT", "queues/a", "")
		web.want(403, "DELETE", "queues/a", "")
		web.want(200, "DELETE", "session", "")
		web.want(401, "DELETE", "queues/a", "") // not anonymous, also with --dev
	}
}

func TestASessionNeedsBothItsCookieAndItsHeader(t *testing.T) {
	t.Parallel()
	web, _, _ := newBrowser(t, false)
	web.logIn(teamLogin)
	web.want(200, "GET", "queues", "")
	web.want(401, "GET", "queues", "", CSRFHeader, "")
	web.want(401, "PUT", "queues/a", "", CSRFHeader, "guessed")
	web.want(401, "GET", "queues", "", "Cookie", "")
	_, ofAnotherSession := new(sessionStore).open("team", credentials{}, time.Now())
	web.want(401, "GET", "queues", "", CSRFHeader, ofAnotherSession)
}

func TestOtherSitesAreRefused(t *testing.T) {
	t.Parallel()
	for _, dev := range []bool{false, true} {
		web, _, _ := newBrowser(t, dev)
		web.logIn(teamLogin)
		web.want(403, "PUT", "queues/a", "", "Origin", "http://127.0.0.1:9000")
		web.want(403, "POST", "session", teamLogin, "Sec-Fetch-Site", "cross-site")
		web.want(403, "GET", "queues", "", "Sec-Fetch-Site", "same-site")
		web.want(200, "GET", "queues", "", "Sec-Fetch-Site", "same-origin")
		web.url = "http://rebound.example:8161"
		web.want(403, "GET", "queues", "")
	}
}

func TestASessionEndsWithItsCredentials(t *testing.T) {
	t.Parallel()
	web, b, _ := newBrowser(t, false)
	web.logIn(teamLogin)
	setPassword(b, "second password")
	web.want(401, "GET", "queues", "")

	web.logIn(`{"token":" ` + b.token + `\n"}`)
	web.want(200, "GET", "queues", "")
	setOnlyRole(b, command.RoleMonitor)
	web.want(401, "GET", "queues", "")
	web.want(401, "POST", "session", `{"token":"`+b.token+`"}`)

	web.logIn(`{"user":"team","password":"second password"}`)
	b.must(&command.UserDelete{Name: "team"})
	web.want(401, "GET", "queues", "")

	web, b, _ = newBrowser(t, false)
	web.logIn(`{"token":"` + b.token + `"}`)
	b.must(&command.UserDelete{Name: "team"})
	web.want(401, "GET", "queues", "")
}

// setOnlyRole replaces the grants and the tokens of the user "team" by a role.
func setOnlyRole(b *broker, role string) {
	b.must(&command.AccessPut{
		Subject: command.Subject{Name: "team"}, Revision: command.AnyRevision, Access: command.Access{Roles: []string{role}},
	})
}

func TestOverTLSTheCookieIsSecureAndTheNodesTokenIsRefused(t *testing.T) {
	t.Parallel()
	web, _, _ := newBrowser(t, false)
	web.logIn(`{"token":"omq_.OWN"}`)
	web.url = "https://mq.example:8162"
	web.want(401, "POST", "session", `{"token":"omq_.OWN"}`)
	web.logIn(teamLogin)
	if !web.cookie.Secure || !strings.HasPrefix(web.cookie.Name, "__Host-") {
		t.Errorf("cookie %v", web.cookie)
	}
}

func TestGuessingPasswordsIsSlowedDown(t *testing.T) {
	t.Parallel()
	web, _, _ := newBrowser(t, false)
	for tries := 0; ; tries++ {
		w := web.do("POST", "session", `{"user":"team","password":"a guess`+strings.Repeat("!", tries)+`"}`)
		if w.Code == 429 && w.Header().Get("Retry-After") != "" {
			break
		}
		if w.Code != 401 || tries > 10 {
			t.Fatalf("guess %d: %d %s", tries, w.Code, w.Body)
		}
	}
}

func TestWithoutAMajorityAUserCanLogInAndView(t *testing.T) {
	t.Parallel()
	web, b, alone := newBrowser(t, false)
	setOnlyRole(b, command.RoleAdmin)
	*alone = true
	web.want(503, "POST", "session", `{"user":"team","password":"perhaps a newer one"}`)
	web.logIn(teamLogin)
	web.want(200, "GET", "queues?stale=true", "")
	web.want(503, "GET", "queues", "")
	web.want(503, "PUT", "queues/a?stale=true", "")
	web.want(503, "GET", "queues/a/messages?stale=true", "")
	web.want(503, "DELETE", "routes/a", "")
}

func TestSessionsExpireAndAreBounded(t *testing.T) {
	t.Parallel()
	var store sessionStore
	now := time.Now()
	other, csrf := store.open("other", credentials{}, now)
	for i := range 2 * maxSessionsPerUser {
		store.open("busy", credentials{}, now.Add(time.Duration(i)))
	}
	if len(store.byHash) != maxSessionsPerUser+1 || store.byHash[sha256.Sum256([]byte(other))] == nil {
		t.Errorf("%d sessions", len(store.byHash))
	}
	r := httptest.NewRequest("GET", "/", nil)
	r.AddCookie(&http.Cookie{Name: cookieName(r), Value: other})
	r.Header.Set(CSRFHeader, csrf)
	if store.find(r, now.Add(12*time.Hour)) == nil || store.find(r, now.Add(12*time.Hour+1)) != nil {
		t.Error("the session does not last exactly its lifetime")
	}
}

func TestListsCanBeSearchedAndDotNamesReached(t *testing.T) {
	t.Parallel()
	web, _, _ := newBrowser(t, false)
	web.logIn(teamLogin)
	for _, path := range []string{"queues/Orders.EU", "queues/invoices", "queues/$?name=.."} {
		web.want(201, "PUT", path, "")
	}
	for search, want := range map[string]string{
		"ders.e": `[{"name":"Orders.EU"}]`, "..": `[{"name":".."}]`, "queue": `[]`,
	} {
		if got := web.do("GET", "queues?fields=name&search="+search, "").Body.String(); !strings.Contains(got, want) {
			t.Errorf("search %q: %s", search, got)
		}
	}
}

func TestASessionDoesNotReturnWithItsPassword(t *testing.T) {
	t.Parallel()
	keys := command.ScramKeys{Iterations: 4096, Stored256: [32]byte{1}}
	store := sessionStore{logins: logins.New(nil, nil, slog.New(slog.DiscardHandler))}
	store.open("team", credentials{user: "team", proved: auth.CurrentPassword(&keys)}, time.Now())
	for _, step := range []struct {
		password byte
		sessions int
	}{{1, 1}, {2, 0}, {1, 0}} {
		keys.Stored256[0] = step.password
		store.logins.RecheckPasswords(func([]string) (map[string]command.ScramKeys, error) {
			return map[string]command.ScramKeys{"team": keys}, nil
		})
		if len(store.byHash) != step.sessions {
			t.Errorf("with password %d, there are %d sessions, want %d", step.password, len(store.byHash), step.sessions)
		}
	}
}

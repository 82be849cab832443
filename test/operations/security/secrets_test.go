package security

import (
	"crypto/ed25519"
	"crypto/rand"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"filippo.io/age"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/internal/security/certs"
	"github.com/oncemq/oncemq/test/harness/cluster"
	"github.com/oncemq/oncemq/test/harness/slapd"
)

// addBridge adds the bridge b, which logs in to its own node as app, from the queue out to the queue in.
func (n *node) addBridge(flags ...string) string {
	n.cli("queue create out")
	n.cli("queue create in")
	return n.cli("bridge add b --from out --user app --to amqp://"+n.settings["listen"]+"/in", flags...)
}

func TestBridgeMovesFromAStoredPasswordToASecret(t *testing.T) {
	t.Parallel()
	n := start(t, nil)
	want(t, n.addBridge("--store-in-clear", "--password-file", file(t, n.password)), "lies in clear")
	want(t, failure(n.try("bridge set b --password-file", file(t, n.password))), "--store-in-clear")
	n.awaitOutput("bridge why b", "is running")
	n.awaitWarnings(1)
	want(t, n.read("log"), "bridge.password")

	want(t, failure(n.try("bridge set b --secret ../data/admin.token")), "without a directory")
	n.cli("bridge pause b") // the alarm must not depend on an attempt to connect
	n.cli("bridge set b --secret link")
	n.awaitWarnings(0)
	n.awaitOutput("check node", "lacks the setting bridge-secrets")
	secret := filepath.Join(t.TempDir(), "link")
	n.configure(settings{"bridge-secrets": secret})
	want(t, n.cli("config check"), "found no directory")
	n.reload(settings{"bridge-secrets": filepath.Dir(secret)})
	n.awaitOutput("check node", "no such file")
	want(t, failure(n.try("bridge set b --password-file", file(t, n.password))), "stores no password")

	check(os.WriteFile(secret, []byte("outdated\n"), 0o600))
	n.cli("bridge resume b")
	n.awaitOutput("bridge why b", "refused the user")
	check(os.WriteFile(secret, []byte(n.password+" \r\n"), 0o600))
	n.awaitOutput("bridge why b", "is running")

	definitions := n.cli("def export")
	n.cli("bridge rm b --yes")
	n.cli("def apply", file(t, definitions))
	check(n.Stop(syscall.SIGTERM))
	n.serve()
	n.cli("msg send out crossed")
	want(t, string(n.next("in").Body), "crossed")
}

// startIssuer starts an OpenID Connect provider, and returns one of its access tokens.
func startIssuer(t *testing.T) (url, token string) {
	public, private, err := ed25519.GenerateKey(nil)
	check(err)
	encode := base64.RawURLEncoding.EncodeToString
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		must(fmt.Fprintf(w, `{"issuer":%[1]q,"jwks_uri":%[1]q,"keys":[{"kty":"OKP","crv":"Ed25519","x":%q}]}`,
			"http://"+r.Host, encode(public)))
	}))
	t.Cleanup(server.Close)
	claims := fmt.Appendf(nil, `{"iss":%q,"aud":"mq","sub":"shop","exp":%d}`, server.URL, time.Now().Unix()+3600)
	signed := encode([]byte(`{"alg":"EdDSA"}`)) + "." + encode(claims)
	return server.URL, signed + "." + encode(ed25519.Sign(private, []byte(signed)))
}

// secrets has the planted secrets by kind. A kind that names a file may be in that file.
type secrets map[string]string

func (s secrets) plant(kind string) string {
	s[kind] = rand.Text()
	return s[kind]
}

// plantKey adds bytes of a private key that are secret, and lie on one line of its PEM file.
func (s secrets) plantKey(kind, text string) {
	block, _ := pem.Decode([]byte(text))
	s[kind] = string(block.Bytes[36:48])
}

// lastPart returns the part of a token after its last dot, which is the secret one.
func lastPart(token string) string { return strings.TrimSpace(token[strings.LastIndex(token, ".")+1:]) }

// startWithSecrets starts a node that has every kind of secret, and uses them.
func startWithSecrets(t *testing.T, all secrets) *node {
	issuer, accessToken := startIssuer(t)
	more := settings{
		"log-level": "debug", "name": "mq1", "members": "mq1=" + must(localcluster.FreeAddrs(1))[0],
		"cluster-secret-file":     file(t, all.plant("cluster secret")+rand.Text()),
		"admin-password-file":     file(t, all.plant("first password")),
		"oidc-client-secret-file": file(t, all.plant("OpenID client secret")),
		"oidc-issuer":             issuer, "oidc-audience": "mq", "oidc-roles": "*=admin", "oidc-client-id": "console",
		"bridge-secrets": t.TempDir(),
	}
	for _, setting := range slapd.Start(t).Settings() {
		name, value, _ := strings.Cut(setting, "=")
		more[name] = value
	}
	n := start(t, more)
	all["password of a user and a bridge"] = n.password
	all["directory password"] = slapd.Password
	all["access token"] = lastPart(accessToken)
	all["data/admin.token"] = lastPart(n.read("data/admin.token"))
	all.plantKey("data/pki/node.key", n.read("data/pki/node.key"))
	all.plantKey("data/pki/ca.key", n.read("data/pki/ca.key"))
	all.plantKey("TLS key", string(must(os.ReadFile(n.settings["tls-key"]))))
	n.cli("user add old --role admin --openmq-digest --password-file", file(t, all.plant("digest password")))
	for user, secret := range map[string]string{
		"admin": all["first password"], "old": all["digest password"], "anna": slapd.Password, "shop": accessToken,
	} {
		must(n.logIn(user, secret))
		check(n.api(user, secret).Call(t.Context(), "GET", adminapi.Path("status"), nil, nil))
		want(t, failure(n.logIn(user, secret+"-mistyped")), "wrong")
	}
	check(os.WriteFile(filepath.Join(more["bridge-secrets"], "link"), []byte(n.password), 0o600))
	n.addBridge("--secret", "link")
	n.awaitOutput("bridge why b", "is running")
	want(t, failure(n.try("bridge set b --password-file", file(t, all.plant("refused password")))), "stores no")
	n.issueTokens(all)
	return n
}

func (n *node) issueTokens(all secrets) {
	token, _, err := cluster.Run(n.t, "", "token", "add", "app", "laptop", "-c", n.config)
	check(err)
	all["API token"] = lastPart(token)
	check(n.api("", strings.TrimSpace(token)).Call(n.t.Context(), "GET", adminapi.Path("status"), nil, nil))

	token, _, err = cluster.Run(n.t, "", "cluster", "token", "--replace", "mq1", "-c", n.config)
	check(err)
	join := must(certs.ParseToken(strings.TrimSpace(token)))
	all["join token"] = strings.TrimSpace(token)
	all["join token's secret"] = string(join.Secret[:])

	login := strings.NewReader(fmt.Sprintf(`{"user":"app","password":%q}`, n.password))
	answer := must(http.Post("http://"+n.settings["admin"]+adminapi.Path("session"), "application/json", login))
	all["session cookie"] = answer.Cookies()[0].Value
	check(answer.Body.Close())
}

func TestNoPlantedSecretIsFound(t *testing.T) {
	t.Parallel()
	all := secrets{}
	n := startWithSecrets(t, all)
	// The search must find this in every kind of place. It repeats itself, so that any compression that the search does
	// not undo would hide it.
	marker := strings.Repeat(rand.Text(), 4)
	n.cli("queue create", marker)
	n.cli("msg send", marker, marker)
	n.cli("msg export", marker, filepath.Join(n.out, "export"))
	check(os.WriteFile(filepath.Join(n.out, "definitions"), []byte(n.cli("def export")), 0o600))
	for _, line := range []string{"config reload", "config show --effective", "bridge ls -o json", "events -o json"} {
		n.cli(line)
	}
	key := must(age.GenerateHybridIdentity())
	all["backup key"] = key.String()
	encrypted := filepath.Join(n.out, "encrypted")
	n.cli("backup create", filepath.Join(n.out, "backup"))
	n.cli("backup create", encrypted, "--recipient", key.Recipient().String())
	n.cli("report", filepath.Join(n.out, "report"))
	check(n.Stop(syscall.SIGTERM))
	n.printed += must(run(t, "backup restore", encrypted, "--data", filepath.Join(n.out, "restored"),
		"--identity", file(t, key.String())))

	h := haystack{"printed": []byte(n.printed)}
	h.addDir(n.out)
	for kind, secret := range all {
		var allowed []string
		if h[kind] != nil {
			allowed = []string{kind}
		}
		if found := h.find(secret); !slices.Equal(found, allowed) {
			t.Errorf("%s: found in %q, want it in %q", kind, found, allowed)
		}
	}
	found := h.find(marker)
	for _, place := range []string{
		"data/log/.*", "data/.*sst", "restored/.*sst", "backup", "log", "audit", "export", "definitions", "printed",
		"report!.*metrics.*",
	} {
		if !slices.ContainsFunc(found, regexp.MustCompile("^"+place+"$").MatchString) {
			t.Errorf("the search misses the marker in %s; it is in %q", place, found)
		}
	}
	t.Logf("searched %d places for %d secrets; the marker is in %d", len(h), len(all), len(found))
}

package logins

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/slapd"
)

// realm has tokens that live for 10 s, the users anna and ben, and a client whose tokens lack the audience.
const realm = `{"realm": "shop", "enabled": true, "accessTokenLifespan": 10, "roles": {"realm": [{"name": "ops"}]},
"users": [{"id": "anna", "username": "anna", "enabled": true, "email": "anna@example.org", "firstName": "A",
  "lastName": "B", "realmRoles": ["ops"], "credentials": [{"type": "password", "value": %q}]},
  {"id": "ben", "username": "ben", "enabled": true, "email": "ben@example.org", "firstName": "B",
  "lastName": "C", "realmRoles": ["ops"], "credentials": [{"type": "password", "value": %[1]q}]}],
"clients": [{"clientId": "payroll", "publicClient": true, "directAccessGrantsEnabled": true},
  {"clientId": "console", "publicClient": true, "directAccessGrantsEnabled": true, "redirectUris": ["*"],
  "attributes": {"pkce.code.challenge.method": "S256"}, "protocolMappers": [{"name": "audience",
  "protocol": "openid-connect", "protocolMapper": "oidc-audience-mapper",
  "config": {"included.custom.audience": "oncemq", "access.token.claim": "true"}}]}]}`

// startKeycloak returns the issuer of the realm.
func startKeycloak(t *testing.T) string {
	home := os.Getenv("ONCEMQ_KEYCLOAK")
	if home == "" {
		t.Skip(`run "make test-keycloak"`)
	}
	imports := filepath.Join(home, "data", "import")
	testkit.Must(t, os.MkdirAll(imports, 0o700))
	testkit.Must(t, os.WriteFile(filepath.Join(imports, "shop-realm.json"), fmt.Appendf(nil, realm, slapd.Password),
		0o600))
	addrs, err := localcluster.FreeAddrs(1)
	testkit.Must(t, err)
	host, port, _ := net.SplitHostPort(addrs[0])
	server := localcluster.Process{
		Args: []string{
			filepath.Join(home, "bin", "kc.sh"), "start-dev", "--db=dev-mem", "--import-realm", "--http-host", host,
			"--http-port", port,
		},
		Env: []string{
			"JAVA_OPTS=-Xmx768m -XX:TieredStopAtLevel=1 -XX:+UseSerialGC",
			"KC_BOOTSTRAP_ADMIN_USERNAME=admin", "KC_BOOTSTRAP_ADMIN_PASSWORD=" + slapd.Password,
		},
		Log: filepath.Join(home, "test.log"),
	}
	testkit.Must(t, server.Start())
	t.Cleanup(func() { testkit.Must(t, server.Stop(syscall.SIGTERM)) })
	issuer := "http://" + addrs[0] + "/realms/shop"
	testkit.AwaitWithin(t, 20*time.Minute, "Keycloak issues a token; see "+server.Log, func() bool {
		_, err := keycloakToken(issuer, "console")
		return err == nil
	})
	return issuer
}

func keycloakToken(issuer, client string) (string, error) {
	response, err := http.PostForm(issuer+"/protocol/openid-connect/token",
		url.Values{"grant_type": {"password"}, "client_id": {client}, "username": {"anna"}, "password": {slapd.Password}})
	if err != nil {
		return "", err
	}
	defer func() { _ = response.Body.Close() }()
	var answer struct {
		Token string `json:"access_token"`
	}
	if json.NewDecoder(response.Body).Decode(&answer) != nil || answer.Token == "" {
		return "", fmt.Errorf("no token: %s", response.Status)
	}
	return answer.Token, nil
}

func TestKeycloakLogsInClientsAndTheConsole(t *testing.T) {
	issuer := startKeycloak(t)
	c := start(t, 1, "oidc-issuer="+issuer, "oidc-audience=oncemq", "oidc-roles-claim=realm_access.roles",
		"oidc-roles=ops=admin", "oidc-client-id=console", "login-recheck=2s")
	token := func(client string) string {
		token, err := keycloakToken(issuer, client)
		c.must(err)
		return token
	}
	report := c.run(c.nodes[0], token("console"), "user test any --password-file -")
	c.want(report, "user      oidc:anna\nroles     admin")
	c.want(c.run(c.nodes[0], token("payroll"), "user test any --password-file -"), "expected audience")
	renewing := c.connect(oncemq.Config{Token: func(context.Context) (string, error) {
		return keycloakToken(issuer, "console")
	}})
	old := token("console")
	expiring := c.connect(plain("any", old))
	commits := renewing.commitUntil(func() bool { return expiring.losses.Load() > 0 })
	c.want(c.try(fixed(old)), denied)
	t.Logf("%s%d commits across a token's expiry, %d lost connections", report, commits, renewing.losses.Load())

	tools, err := filepath.Abs("../../../.cache/console")
	c.must(err)
	cmd := exec.CommandContext(c.ctx, "node", "../../operations/console/browser/sign-on.js")
	cmd.Env = append(cmd.Environ(), "ONCEMQ_TOOLS="+tools,
		fmt.Sprintf(`ONCEMQ_FIXTURE={"nodes": [{"Admin": %q}], "password": %q}`, c.nodes[0].admin, slapd.Password),
		"ONCEMQ_ISSUER="+issuer)
	out, err := cmd.CombinedOutput()
	t.Log(strings.TrimSpace(string(out)))
	if err != nil || renewing.losses.Load() > 0 {
		t.Errorf("browser: %v; lost connections: %d", err, renewing.losses.Load())
	}
}

//go:build linux

package containers

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"maps"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/manual"
	"github.com/oncemq/oncemq/test/harness/oldversions"
)

// service has the keys that the tests apply.
type service struct {
	Command, Ports, Volumes []string
	Environment             map[string]string
	User                    string
	ReadOnly                bool                                  `yaml:"read_only"`
	CapAdd                  []string                              `yaml:"cap_add"`
	CapDrop                 []string                              `yaml:"cap_drop"`
	NetworkMode             string                                `yaml:"network_mode"`
	DependsOn               map[string]struct{ Condition string } `yaml:"depends_on"`
	Healthcheck             struct{ Disable bool }
	Other                   map[string]any `yaml:",inline"`
}

// ignoredKeys are the keys of a service that the tests do not apply. They build the image themselves, and decide when
// a node ends or starts again.
var ignoredKeys = []string{"build", "restart", "stop_grace_period"}

// parseCompose returns the services of a compose file. It refuses every key that is neither applied nor ignored.
func parseCompose(text []byte) (map[string]service, error) {
	var file struct {
		Name     string
		Services map[string]service
		Volumes  map[string]struct{}
		Other    map[string]any `yaml:",inline"`
	}
	decoder := yaml.NewDecoder(bytes.NewReader(text))
	decoder.KnownFields(true)
	if err := decoder.Decode(&file); err != nil {
		return nil, err
	}
	for key := range file.Other {
		if !strings.HasPrefix(key, "x-") {
			return nil, fmt.Errorf("the test does not know the key %s", key)
		}
	}
	for name, s := range file.Services {
		for key := range s.Other {
			if !slices.Contains(ignoredKeys, key) {
				return nil, fmt.Errorf("%s: the test does not know the key %s", name, key)
			}
		}
		if !slices.Equal(s.CapDrop, []string{"ALL"}) || (s.NetworkMode != "" && s.NetworkMode != "none") {
			return nil, fmt.Errorf("%s: the test cannot apply this cap_drop or network_mode", name)
		}
	}
	return file.Services, nil
}

// compose is a project. Its volumes outlast its containers.
type compose struct {
	t          *testing.T
	dir        string
	services   map[string]service
	containers map[string]*container
	hosts      string // the services' names, as lines of /etc/hosts
	published  []net.Listener
}

func newCompose(t *testing.T) *compose {
	p := &compose{t: t, dir: t.TempDir()}
	t.Cleanup(p.down)
	return p
}

func (p *compose) secret(name string) string { return filepath.Join(p.dir, "secrets", name) }

// create replaces the containers by those of a source tree's compose file.
func (p *compose) create(tree string, i *image) {
	p.down()
	text := must(os.ReadFile(filepath.Join(tree, "packaging", "compose.yaml")))
	p.services = must(parseCompose(bytes.ReplaceAll(text, []byte("${FOUNDER:-}"), []byte("mq1"))))
	p.containers = map[string]*container{}
	p.hosts = ""
	for name, s := range p.services {
		p.containers[name] = p.newContainer(s, i)
		p.hosts += p.containers[name].address + " " + name + "\n"
	}
	for _, c := range p.containers {
		c.create(p.hosts)
	}
}

func (p *compose) newContainer(s service, i *image) *container {
	c := newContainer(p.t, i)
	c.ReadOnly = s.ReadOnly
	c.Capabilities = s.CapAdd
	if s.User != "" {
		c.setUser(s.User)
	}
	if s.NetworkMode == "" {
		c.connect()
	}
	for name, value := range s.Environment {
		c.Env = append(c.Env, name+"="+value)
	}
	for _, volume := range s.Volumes {
		c.Mounts = append(c.Mounts, p.mount(volume, i))
	}
	for _, port := range s.Ports {
		at := strings.LastIndex(port, ":")
		p.publish(port[:at], c.address+port[at:])
	}
	return c
}

// mount reads SOURCE:TARGET[:ro], and creates a source that is missing.
func (p *compose) mount(volume string, i *image) mount {
	paths, readOnly := strings.CutSuffix(volume, ":ro")
	source, target, _ := strings.Cut(paths, ":")
	m := mount{filepath.Join(p.dir, source), target, readOnly}
	if strings.HasPrefix(source, "./") {
		check(os.MkdirAll(m.Source, 0o755))
	} else if _, err := os.Stat(m.Source); err != nil {
		i.newVolume(m.Source, target)
	}
	return m
}

// publish forwards a port of the host, as Docker's proxy does.
func (p *compose) publish(from, to string) {
	listener := must(net.Listen("tcp", from))
	p.published = append(p.published, listener)
	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			go forward(client, to)
		}
	}()
}

func forward(client net.Conn, to string) {
	defer func() { _ = client.Close() }()
	server, err := net.Dial("tcp", to)
	if err != nil {
		return
	}
	go func() {
		_, _ = io.Copy(server, client)
		_ = server.Close()
	}()
	_, _ = io.Copy(client, server)
}

func (p *compose) down() {
	for _, c := range p.containers {
		c.kill()
	}
	for _, listener := range p.published {
		check(listener.Close())
	}
	p.published = nil
}

// start runs the services that others wait for, and then starts the others.
func (p *compose) start() {
	p.t.Helper()
	steps := map[string]bool{}
	for _, s := range p.services {
		for name, dependency := range s.DependsOn {
			if dependency.Condition != "service_completed_successfully" {
				p.t.Fatalf("the test cannot apply the condition %s", dependency.Condition)
			}
			steps[name] = true
		}
	}
	for name := range steps {
		p.containers[name].run(p.services[name].Command...)
	}
	for name, s := range p.services {
		if !steps[name] {
			p.containers[name].start(s.Command...)
		}
	}
}

// up is "docker compose up --wait".
func (p *compose) up() {
	p.t.Helper()
	p.start()
	for name, s := range p.services {
		if !s.Healthcheck.Disable {
			p.containers[name].awaitHealthy()
		}
	}
}

// logIn connects from the host as the user admin.
func (p *compose) logIn(url, passwordFile string) {
	p.t.Helper()
	ctx, cancel := context.WithTimeout(p.t.Context(), testkit.Patience)
	defer cancel()
	password := strings.TrimSpace(string(must(os.ReadFile(passwordFile))))
	client, err := oncemq.Dial(ctx, url, &oncemq.Config{
		CAFile: p.secret("tls.crt"), Credentials: oncemq.Credentials{User: "admin", Password: password},
	})
	testkit.Must(p.t, err)
	testkit.Must(p.t, client.Close(ctx))
}

// followGuide runs the manual's commands for a compose cluster that is up, and returns their output.
func (p *compose) followGuide() string {
	script := "docker() {\nshift 2; [ $1 != -T ] || shift; spec=$1; shift\n" +
		`unshare --mount --pid --fork "$ENTER" enter "${!spec}" "$@"` + "\n}\n"
	for _, block := range must(manual.Read(root, "docs/start/install.md")).In("console") {
		if strings.Contains(block.Code, "docker compose exec") {
			script += strings.ReplaceAll("\n"+block.Code, "\n$ ", "\n")
		}
	}
	cmd := exec.CommandContext(p.t.Context(), "bash", "-ec", script)
	cmd.Dir = p.dir
	cmd.Env = append(os.Environ(), "ENTER="+must(os.Executable()))
	for name, c := range p.containers {
		cmd.Env = append(cmd.Env, name+"="+c.dir+"/spec.json")
	}
	out, err := cmd.CombinedOutput()
	if err != nil {
		p.t.Fatalf("%v\n%s", err, out)
	}
	return string(out)
}

// secrets returns the mode and the content of each secret file.
func (p *compose) secrets() map[string]string {
	all := map[string]string{}
	for _, entry := range must(os.ReadDir(p.secret(""))) {
		all[entry.Name()] = fmt.Sprintf("%v %s", must(entry.Info()).Mode(), must(os.ReadFile(p.secret(entry.Name()))))
	}
	return all
}

func TestComposeFormsAClusterWithoutPreparation(t *testing.T) {
	today := load(t, "today")
	p := newCompose(t)
	p.create(root, today)
	p.up()
	secrets := p.secrets()
	for name, mode := range map[string]string{
		"cluster-secret": "-rw-------", "admin-password": "-rw-------", "tls.key": "-rw-------", "tls.crt": "-rw-r--r--",
	} {
		if !strings.HasPrefix(secrets[name], mode) {
			t.Errorf("%s has mode %.10s, want %s", name, secrets[name], mode)
		}
	}
	p.up()
	if !maps.Equal(p.secrets(), secrets) {
		t.Error("a second start has changed the secrets")
	}
	for _, port := range []string{"15671", "25671", "35671"} {
		p.logIn("amqps://localhost:"+port, p.secret("admin-password"))
	}
	wantText(t, p.followGuide(), "pears")

	// This application reaches each node by its name, as the user that the guide has created.
	application := newContainer(t, today)
	application.setUser("0")
	application.Mounts = []mount{{p.dir, "/project", true}}
	application.connect()
	application.create(p.hosts)
	for _, node := range []string{"mq1", "mq2", "mq3"} {
		application.run("msg", "import", "orders", "/dev/null", "--url", "amqps://"+node,
			"--ca", "/project/secrets/tls.crt", "--user", "shop", "--password-file", "/project/shop.password")
	}

	console := exec.CommandContext(t.Context(), "curl", "-fsS", "--noproxy", "*", "--cacert", p.secret("tls.crt"), "-L",
		"https://localhost:18162")
	wantText(t, string(must(console.Output())), "<title>")
}

func TestComposeKeyThatTheTestDoesNotKnowIsRefused(t *testing.T) {
	text := string(must(os.ReadFile(root + "/packaging/compose.yaml")))
	for old, changed := range map[string]string{
		"  read_only: true": "  read_only: true\n  surprise: 1",
		"name: oncemq":      "surprise: 1",
		"{disable: true}":   "{surprise: 1}",
		"{mq1: {}":          "{mq1: {surprise: 1}",
	} {
		_, err := parseCompose([]byte(strings.Replace(text, old, changed, 1)))
		wantText(t, fmt.Sprint(err), "surprise")
	}
}

// Until v0.3.0, the operator made the certificate, the join tokens and the password by hand.
func TestComposeKeepsTheVolumesOfAClusterThatJoinedByTokens(t *testing.T) {
	testkit.LongOnly(t) // it builds an older release
	today := load(t, "today")
	p := newCompose(t)
	p.create(root, today)
	p.containers["secrets"].run("config", "secrets", "/secrets", "--owner", "65532")
	testkit.Must(t, os.WriteFile(p.secret("password"), []byte("chosen by hand"), 0o644))
	p.create(oldversions.Tree(t, v030), load(t, v030))
	p.start()
	mq1 := p.containers["mq1"]
	mq1.awaitHealthy()
	for _, name := range []string{"mq2", "mq3"} {
		token := must(mq1.command(t.Context(), "oncemq", "cluster", "token").Output())
		testkit.Must(t, os.WriteFile(p.secret(name), token, 0o644))
	}
	p.up()
	mq1.run("check", "cluster", "--wait", "2m")
	mq1.run("user", "passwd", "admin", "--password-file", "/secrets/password")
	mq1.run("queue", "create", "orders")
	mq1.run("msg", "send", "orders", "pears")

	p.create(root, today)
	p.up()
	p.containers["mq1"].kill()
	shell(`find "$1" -mindepth 1 -delete`, filepath.Join(p.dir, "mq1"))
	p.up()
	p.logIn("amqps://localhost:15671", p.secret("password"))
	wantText(t, p.containers["mq1"].run("msg", "recv", "orders"), "pears")
}

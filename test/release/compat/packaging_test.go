package compat

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"
)

// These tests need Helm and dist/, so "make test-packaging" runs them.
func requirePackaging(t *testing.T) {
	t.Helper()
	if os.Getenv("ONCEMQ_DIST") == "" {
		t.Skip(`run "make test-packaging"`)
	}
}

func TestPackagingKeepsItsFileNames(t *testing.T) {
	requirePackaging(t)
	dist := os.Getenv("ONCEMQ_DIST")
	number := strings.TrimPrefix(strings.Fields(string(run(t, dist, "./oncemq", "version")))[1], "v")
	names := strings.NewReplacer("VERSION", number, "ARCH", runtime.GOARCH)
	const released = `oncemq oncemq.cdx.json oncemq_*.deb SHA256SUMS share/man/man1/oncemq.1.gz share/oncemq/alerts.yaml
		oncemq_VERSION_linux_ARCH oncemq_VERSION_linux_ARCH.cdx.json oncemq_VERSION_linux_ARCH.image.tar oncemq_*_ARCH.deb
		oncemq-*-py3-none-any.whl oncemq-npm-VERSION.tgz oncemq-jms-parent-VERSION.pom
		oncemq-jms-VERSION.jar oncemq-jms-VERSION-sources.jar oncemq-jms-VERSION.pom
		oncemq-jms-javax-VERSION.jar oncemq-jms-javax-VERSION-sources.jar oncemq-jms-javax-VERSION.pom
		oncemq-junit-VERSION.jar oncemq-junit-VERSION-sources.jar oncemq-junit-VERSION.pom
		oncemq-spring-boot-starter-VERSION.jar oncemq-spring-boot-starter-VERSION-sources.jar
		oncemq-spring-boot-starter-VERSION.pom`
	for pattern := range strings.FieldsSeq(names.Replace(released)) {
		if found := glob(t, dist, pattern); len(found) != 1 {
			t.Errorf("dist/%s was one file in the last release, and now matches %v", pattern, found)
		}
	}
}

const parentChart = `
apiVersion: v2
name: parent
version: 1.0.0
dependencies: [{name: oncemq, version: "*", condition: oncemq.enabled}]
`

// renderAsDependency renders today's chart with the defaults of a version, as "helm upgrade --reuse-values" does.
func renderAsDependency(t *testing.T, defaults version) []byte {
	parent := t.TempDir()
	chart := filepath.Join(parent, "charts", "oncemq")
	values := readFile(t, filepath.Join(defaults.tree(t), "packaging", "helm", "values.yaml"))
	check(t, os.CopyFS(chart, os.DirFS(filepath.Join(today.tree(t), "packaging", "helm"))))
	check(t, os.WriteFile(filepath.Join(chart, "values.yaml"), values, 0o644))
	check(t, os.WriteFile(filepath.Join(parent, "Chart.yaml"), []byte(parentChart), 0o644))
	return run(t, parent, "helm", "template", "mq", ".", "--set=oncemq.enabled=true,oncemq.image=oncemq:1",
		"--show-only=charts/oncemq/templates/nodes.yaml")
}

func TestPackagingKeepsTheChartsValues(t *testing.T) {
	requirePackaging(t)
	if _, err := exec.LookPath("helm"); err != nil {
		t.Skip("Helm is not installed")
	}
	test := func(t *testing.T, defaults version) {
		pods := renderAsDependency(t, defaults)
		if !regexp.MustCompile(`secret: \{name: "?mq-certificate`).Match(pods) {
			t.Error("the pods do not mount the Secret mq-certificate")
		}
		if !bytes.Contains(pods, []byte("runAsUser: 65532")) {
			t.Error("the pods do not run as the user who owns their files")
		}
		if bytes.Contains(pods, []byte("emptyDir:")) {
			t.Error("plain kubectl drain refuses a pod with an emptyDir")
		}
	}
	test(t, today)
	test(t, release)
}

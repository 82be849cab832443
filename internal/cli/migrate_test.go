package cli

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/testing/testkit"
)

func TestMigratedDefinitionsApplyToANode(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	for broker, c := range map[string]struct {
		files           []string
		allowed, denied string
	}{
		"activemq": {
			[]string{"activemq.xml", "users.properties", "groups.properties"}, "web orders send", "web orders.audit consume",
		},
		"artemis": {
			[]string{"etc/broker.xml", "etc/artemis-users.properties", "etc/artemis-roles.properties"},
			"web orders.new send", "zoë orders.eu consume",
		},
		"hornetq": {
			[]string{"hornetq-configuration.xml", "hornetq-jms.xml", "hornetq-users.xml"},
			"guest quotes send", "guest news send",
		},
		"wildfly": {[]string{"application-roles.properties", "standalone.xml"}, "web orders send", "clerk orders send"},
		"openmq": {
			[]string{"config.properties", "passwd", "accesscontrol.properties", "destinations.txt"},
			"payroll salaries consume", "web salaries consume",
		},
	} {
		t.Run(broker, func(t *testing.T) {
			t.Parallel()
			source, dir := filepath.Join("..", "migrate", "testdata", broker), t.TempDir()
			args := []string{"migrate", broker}
			for _, file := range c.files {
				args = append(args, filepath.Join(source, file))
			}
			var definitions, notes bytes.Buffer
			if status := run(t.Context(), args, &definitions, &notes); status != exitOK {
				t.Fatalf("status %d: %s", status, &notes)
			}
			got := definitions.String() + "---\n" + strings.ReplaceAll(notes.String(), source+"/", "")
			if want, _ := os.ReadFile(filepath.Join(source, "output.txt")); got != string(want) {
				t.Errorf("the output differs from %s/output.txt:\n%s", source, got)
			}
			if strings.Contains(got, "hush") {
				t.Error("the output has a password")
			}

			file := filepath.Join(dir, "definitions.yaml")
			if err := os.WriteFile(file, definitions.Bytes(), 0o600); err != nil {
				t.Fatal(err)
			}
			o := operator{t, startNode(t, filepath.Join(dir, "n1")).admin}
			o.all("def apply "+file, "def diff --exit-code "+file, "grant test "+c.allowed)
			o.run(exitWrong, "grant test "+c.denied)
		})
	}
}

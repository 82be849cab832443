package database

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

const shopExample = "../../../examples/shop"

func TestShopsAPIPassesItsOwnTest(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	test := shopsNode(t, "--test", "--test-reporter=tap", "app.test.js")
	test.Dir = shopExample + "/api"
	test.Env = append(os.Environ(), "DATABASE_URL="+newDatabase(t, "pgx").DSN, "ONCEMQ="+cluster.Binary(t))
	out, err := test.CombinedOutput()
	want(t, string(out), err == nil && strings.Contains(string(out), "# pass 1"), true)
}

func TestShopsShippingPassesItsOwnTest(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	test := exec.Command("go", "test", "-C", shopExample+"/shipping", "-count=1", "-v")
	test.Env = append(os.Environ(), "DATABASE_URL="+newDatabase(t, "pgx").DSN)
	out, err := test.CombinedOutput()
	want(t, string(out), err == nil && strings.Contains(string(out), "--- PASS"), true)
}

func TestShopsMailerPassesItsOwnTest(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	mavenTest(t, shopExample+"/mailer")
}

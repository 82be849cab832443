package database

import (
	"flag"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

const starterTests = "../../../jms/spring/test/target"

var onlyMethod = flag.String("only", "", "run only the starter's JUnit methods with this name")

// manyClasses saves time in a JVM that loads hundreds of jars. It verifies no byte code, and collects garbage rarely.
var manyClasses = []string{
	"-XX:+UnlockDiagnosticVMOptions", "-XX:-BytecodeVerificationRemote",
	"-Xms256m", "-Xmn128m", "-XX:MetaspaceSize=256m", "-XX:ReservedCodeCacheSize=128m",
}

// runStarterTests runs the JUnit tests of the Spring Boot starter. The name boot is a profile of their POM.
func runStarterTests(t *testing.T, boot string, db database) {
	built, temporary := starterTests+"/"+boot, t.TempDir()
	cluster.NeedSetup(t, built+"/ready")
	args := slices.Concat(quickJVM, testkit.ByForm(manyClasses, nil), []string{
		"-Djava.io.tmpdir=" + temporary, "-cp", built + "/test-classes:" + built + "/dependency/*",
		"org.junit.platform.console.ConsoleLauncher", "execute", "--fail-if-no-tests", "--disable-banner",
		"--disable-ansi-colors", "--details=tree", "--scan-classpath", built + "/test-classes",
	}, testkit.ByForm([]string{"--exclude-tag=long"}, nil))
	if *onlyMethod != "" {
		args = append(args, "--include-methodname=.*#"+*onlyMethod)
	}
	hasty := ""
	if db.source.Driver == "mysql" {
		hasty = newMariaDBWith(t, "--innodb-flush-log-at-trx-commit=2").forJava()
	}
	t.Log(runJava(t, exec.Command("java", args...), "SPRING_DATASOURCE_URL="+db.forJava(), "HASTY_URL="+hasty,
		"CUT_OFF_URL="+newCutOff(t).owner.forJava()))
	want(t, "clusters that have left data", len(must(filepath.Glob(temporary+"/oncemq-*"))), 0)
}

func TestSpringBootStarterPassesItsOwnTests(t *testing.T) {
	t.Parallel()
	for _, boot := range testkit.ByForm([]string{"boot4"}, []string{"boot3", "boot4"}) {
		for _, kind := range testkit.ByForm([]string{"pgx"}, []string{"pgx", "mysql"}) {
			t.Run(boot+"/"+kind, func(t *testing.T) {
				if testkit.Long() { // the only subtest of the fast form would wait behind all other tests again
					t.Parallel()
				}
				runStarterTests(t, boot, newDatabase(t, kind))
			})
		}
	}
}

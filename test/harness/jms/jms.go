// Package jms locates and compiles the Java programs of this directory, which drive Qpid JMS and OncemQ's JMS layer.
// Its paths are relative, so it serves only the packages two levels below test.
package jms

import (
	"bytes"
	"cmp"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/oncemq/oncemq/test/harness/cluster"
)

// Classpath returns the class path of the programs, as built for jakarta.jms. It needs "make setup".
// $ONCEMQ_JMS_CLASSES can name a directory into which another JDK has compiled them.
func Classpath(tb testing.TB) string {
	tb.Helper()
	cluster.NeedSetup(tb, "../../harness/jms/target/lib")
	classes := cmp.Or(os.Getenv("ONCEMQ_JMS_CLASSES"), "../../harness/jms/target/classes")
	return classes + ":../../harness/jms/target/lib/*"
}

// CompileForJavax compiles the named source files for javax.jms, and returns their class path.
func CompileForJavax(tb testing.TB, names ...string) string {
	tb.Helper()
	dir := tb.TempDir()
	classpath := dir + ":../../../jms/javax/target/oncemq-jms-javax.jar:../../../jms/javax/target/dependency/*"
	args := []string{"-encoding", "UTF-8", "-cp", classpath, "-d", dir}
	for _, name := range names {
		path := filepath.Join(dir, name)
		source, err := os.ReadFile("../../harness/jms/src/main/java/oncemq/" + name)
		if err == nil {
			err = os.WriteFile(path, bytes.ReplaceAll(source, []byte("jakarta."), []byte("javax.")), 0o600)
		}
		if err != nil {
			tb.Fatal(err)
		}
		args = append(args, path)
	}
	if out, err := exec.CommandContext(tb.Context(), "javac", args...).CombinedOutput(); err != nil {
		tb.Fatalf("javac: %v\n%s", err, out)
	}
	return classpath
}

// FailoverURI returns the Qpid JMS URI of a cluster.
func FailoverURI(c *cluster.Cluster) string { return "failover:(" + c.URLs() + ")" }

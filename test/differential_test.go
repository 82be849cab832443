package test

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/oncemq/oncemq/test/cluster"
)

// TestLayerBehavesLikeQpidJMS runs the same programs through both connection factories, in one JVM. Both jars are
// built from the same sources, so only the long form repeats this for javax.jms.
func TestLayerBehavesLikeQpidJMS(t *testing.T) {
	t.Parallel()
	need(t, jmsLib)
	uri := cluster.Start(t, 1).URLs()
	java(t, 5*time.Minute, "Differential", uri)
	if os.Getenv("ONCEMQ_LONG") == "" {
		return
	}
	dir := t.TempDir()
	classpath := dir + ":../jms/javax/target/oncemq-jms-javax.jar:../jms/javax/target/dependency/*"
	args := []string{"-cp", classpath, "-d", dir}
	for _, name := range []string{"Differential.java", "Programs.java"} {
		source := sure(os.ReadFile("jms/src/main/java/oncemq/" + name))
		path := filepath.Join(dir, name)
		sure(0, os.WriteFile(path, bytes.ReplaceAll(source, []byte("jakarta."), []byte("javax.")), 0o600))
		args = append(args, path)
	}
	run(t, 5*time.Minute, "javac", args...)
	run(t, 5*time.Minute, "java", "-cp", classpath, "oncemq.Differential", uri)
}

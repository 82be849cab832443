package interop

import (
	"testing"

	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
	"github.com/oncemq/oncemq/test/harness/jms"
)

// TestLayerBehavesLikeQpidJMS runs the same programs through both connection factories, in one JVM. Both jars are
// built from the same sources, so only the long form repeats this for javax.jms, and with further URI options.
func TestLayerBehavesLikeQpidJMS(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 1)
	uri := c.URLs()
	defer func() {
		if users := cluster.CLI(t, c.Nodes[0].Admin, "", "leftover", "ls", "--where", "tokens>0", "-o", "name"); users != "" {
			t.Errorf("closed connections have left transaction tokens of %s", users)
		}
	}()
	if !testkit.Long() {
		java(t, "Differential", uri, "--defaults-only")
		return
	}
	java(t, "Differential", uri)
	classpath := jms.CompileForJavax(t, "Differential.java", "Programs.java")
	run(t, "java", "-cp", classpath, "oncemq.Differential", uri)
}

package interop

import (
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
	"github.com/oncemq/oncemq/test/harness/jms"
)

// TestLayerBehavesLikeQpidJMS runs the same programs through both connection factories, in one JVM. Both jars are
// built from the same sources, so only the long form repeats this for javax.jms.
func TestLayerBehavesLikeQpidJMS(t *testing.T) {
	t.Parallel()
	uri := cluster.Start(t, 1).URLs()
	java(t, 5*time.Minute, "Differential", uri)
	if !testkit.Long() {
		return
	}
	classpath := jms.CompileForJavax(t, "Differential.java", "Programs.java")
	run(t, 5*time.Minute, "java", "-cp", classpath, "oncemq.Differential", uri)
}

package replica

import (
	"testing"

	"github.com/oncemq/oncemq/internal/testkit/leaktest"
)

// TestMain: whoever starts a goroutine stops it and waits.
func TestMain(m *testing.M) { leaktest.Main(m) }

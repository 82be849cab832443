package peer

import (
	"testing"

	"github.com/oncemq/oncemq/internal/testkit/leaktest"
)

// TestMain fails the run if a test leaks a goroutine.
func TestMain(m *testing.M) { leaktest.Main(m) }

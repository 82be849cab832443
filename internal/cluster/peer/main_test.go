package peer

import (
	"testing"

	"github.com/oncemq/oncemq/internal/testing/leaktest"
)

// TestMain fails the run if a test leaks a goroutine.
func TestMain(m *testing.M) { leaktest.Main(m) }

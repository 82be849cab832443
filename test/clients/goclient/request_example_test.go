package goclient

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

func TestRequestExample(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	c := cluster.Start(t, 1)
	ctx, cancel := context.WithTimeout(t.Context(), 2*testkit.Patience)
	defer cancel()
	program := filepath.Join(t.TempDir(), "request")
	build := exec.CommandContext(ctx, "go", "build", "-o", program, "./examples/request")
	build.Dir = "../../.."
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	service := exec.Command(program, "--urls", c.URLs(), "--serve")
	if err := service.Start(); err != nil {
		t.Fatal(err)
	}
	out, err := exec.CommandContext(ctx, program, "--urls", c.URLs(), "--timeout", testkit.Patience.String(), "once",
		"größer").CombinedOutput()
	if want := "\"once\": 4\n\"größer\": 6\n"; err != nil || string(out) != want {
		t.Errorf("%v: %s", err, out)
	}
	if err := service.Process.Signal(os.Interrupt); err != nil {
		t.Error(err)
	}
	if err := service.Wait(); err != nil {
		t.Errorf("the service ends with %v", err)
	}
}

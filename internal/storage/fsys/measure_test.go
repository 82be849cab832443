package fsys_test

import (
	"os"
	"testing"

	"github.com/oncemq/oncemq/internal/storage/fsys"
)

// MeasureSync returns a positive time and leaves no file.
func TestMeasureSync(t *testing.T) {
	dir := t.TempDir()
	p50, err := fsys.MeasureSync(dir)
	if err != nil || p50 <= 0 {
		t.Errorf("p50 %v, %v", p50, err)
	}
	if names, _ := os.ReadDir(dir); len(names) != 0 {
		t.Errorf("files left: %v", names)
	}
	if _, err := fsys.MeasureSync(dir + "/none"); err == nil {
		t.Error("measured a directory that isn't there")
	}
}

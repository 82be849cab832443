package main

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestGuaranteesNameTestsThatExist(t *testing.T) {
	page, err := os.ReadFile("../" + guarantees)
	tests := named(string(page))
	if err != nil || len(tests) < 9+16 || bytes.Contains(page, []byte("**failed**")) {
		t.Fatalf("the page names %d tests, or one has failed: %v", len(tests), err)
	}
	for _, x := range tests {
		files, _ := filepath.Glob("../../" + x.pkg + "/*_test.go")
		if !slices.ContainsFunc(files, func(file string) bool {
			text, _ := os.ReadFile(file)
			return bytes.Contains(text, []byte("func "+x.name+"("))
		}) {
			t.Errorf("there is no %s in %s", x.name, x.pkg)
		}
	}
}

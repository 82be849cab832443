package compat

import (
	"archive/zip"
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/test/harness/breaks"
)

// quickStart limits the JIT compiler, which saves CPU time in a short Java run.
const quickStart = "-XX:TieredStopAtLevel=1"

// TestJavaJarsAreKept runs japicmp on each jar, for binary and source compatibility.
func TestJavaJarsAreKept(t *testing.T) {
	t.Parallel()
	for module, jar := range map[string]string{
		"jakarta": "oncemq-jms.jar", "javax": "oncemq-jms-javax.jar", "junit": "oncemq-junit.jar",
	} {
		t.Run(module, func(t *testing.T) {
			japicmp := installed(t, ".cache/java/japicmp.jar")
			target := filepath.Join("jms", module, "target")
			now := installed(t, filepath.Join(target, jar))
			dependencies, err := filepath.Glob(filepath.Join(installed(t, target), "dependency", "*.jar"))
			check(t, err)
			classpath := strings.Join(dependencies, string(filepath.ListSeparator))
			// The report lists the incompatible members, and run shows it if japicmp fails.
			run(t, ".", "java", quickStart, "-jar", japicmp, "--only-incompatible",
				"--exclude", strings.Join(breaks.In(t, "java"), ";"),
				"--error-on-binary-incompatibility", "--error-on-source-incompatibility",
				"--old", buildJar(t, module, classpath), "--old-classpath", classpath,
				"--new", now, "--new-classpath", classpath)
		})
	}
}

func sourcesOf(t *testing.T, module string) string {
	if module == "junit" {
		return filepath.Join(release.tree(t), "jms", module, "src", "main", "java")
	}
	return filepath.Join(release.tree(t), "jms", "src", "main", "java")
}

// buildJar compiles one of a release's Maven modules. It does what
// jms/pom.xml does, at a fraction of Maven's start-up cost.
func buildJar(t *testing.T, module, classpath string) string {
	sources, classes := t.TempDir(), t.TempDir()
	args := []string{"-J" + quickStart, "-proc:none", "-encoding", "UTF-8", "-cp", classpath, "-d", classes}
	check(t, os.CopyFS(sources, os.DirFS(sourcesOf(t, module))))
	check(t, filepath.WalkDir(sources, func(path string, _ fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(path) != ".java" {
			return err
		}
		text, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		args = append(args, path)
		return os.WriteFile(path, bytes.ReplaceAll(text, []byte("jakarta.jms"), []byte(module+".jms")), 0o644)
	}))
	run(t, ".", "javac", args...)

	var content bytes.Buffer
	archive := zip.NewWriter(&content)
	check(t, archive.AddFS(os.DirFS(classes)))
	check(t, archive.Close())
	jar := filepath.Join(t.TempDir(), string(release)+".jar")
	check(t, os.WriteFile(jar, content.Bytes(), 0o644))
	return jar
}

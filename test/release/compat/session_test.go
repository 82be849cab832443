package compat

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
)

// TestRunningNodeIsKept runs testdata/session.sh with each version. The script states the exit
// codes, and the release proves it right by running it too.
func TestRunningNodeIsKept(t *testing.T) {
	t.Parallel()
	client := buildClient(t, release)
	now, before := runSession(t, today, client), runSession(t, release, client)
	for place, read := range map[string]func(*testing.T, string) surface{
		"output": outputSurface, "metrics": metricSurface, "api": adminSurface, "results": resultSurface,
	} {
		t.Run(place, func(t *testing.T) { requireKept(t, place, read(t, before), read(t, now)) })
	}
}

var sessions atomic.Int32

// runSession runs the script with a version's binary, and returns the directory of its records.
func runSession(t *testing.T, v version, client string) string {
	dir, bin := t.TempDir(), t.TempDir()
	check(t, os.Symlink(v.binary(t), filepath.Join(bin, "oncemq")))
	check(t, os.Symlink(client, filepath.Join(bin, "client")))
	network := fmt.Sprintf("127.%d.%d", 100+sessions.Add(1)%100, os.Getpid()%256)

	cmd := exec.CommandContext(t.Context(), "timeout", fmt.Sprint(hangTimeout.Seconds()),
		"bash", testdata(t, "session.sh"))
	// The environment is minimal, so that the user's ONCEMQ_* variables can't point at another broker.
	cmd.Env = []string{
		"PATH=" + bin + ":" + os.Getenv("PATH"), "TMPDIR=" + dir, "NET=" + network, "VERSION=" + string(v),
	}
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	if failures, err := os.ReadFile(filepath.Join(dir, "out", "failures")); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("exit codes of %s:\n%s", v, failures)
	}
	if err != nil {
		t.Fatalf("session with %s: %v\n%s", v, err, out)
	}
	return filepath.Join(dir, "out")
}

// outputSurface states the key paths and value types of each command's JSON output.
func outputSurface(t *testing.T, records string) surface {
	s := surface{}
	for _, file := range glob(t, records, "*.command") {
		command := "oncemq " + strings.TrimSpace(string(readFile(t, file)))
		if !strings.HasSuffix(command, "json") {
			continue
		}
		// Each JSON value is one line. The demo prints text before its summary.
		values := 0
		for line := range bytes.Lines(readFile(t, strings.TrimSuffix(file, "command")+"stdout")) {
			var value any
			if json.Unmarshal(line, &value) == nil {
				s.addValue(command+": ", value)
				values++
			}
		}
		if values == 0 {
			t.Errorf("%s printed no JSON", command)
		}
	}
	return s
}

// resultLine matches the parts of text output that scripts look for.
var resultLine = regexp.MustCompile(`(?m)^(result: .*|CORRUPT \w+|OK|CRITICAL)`)

// resultSurface states the result lines of each command.
func resultSurface(t *testing.T, records string) surface {
	s := surface{}
	for _, file := range glob(t, records, "*.command") {
		for _, line := range resultLine.FindAll(readFile(t, strings.TrimSuffix(file, "command")+"stdout"), -1) {
			s.add("oncemq %s prints %q", bytes.TrimSpace(readFile(t, file)), line)
		}
	}
	return s
}

// timingKeys are present or empty depending on the machine's speed, so two runs may differ in them.
// TestNamesInTheSourceAreKept covers their names.
var timingKeys = []string{"alarms", "max_us", "notes", "p999_us", "rates", "tail"}

func (s surface) addValue(path string, value any) {
	switch value := value.(type) {
	case object:
		for key, field := range value {
			if !slices.Contains(timingKeys, key) {
				s.add("%s.%s", path, key)
				s.addValue(path+"."+key, field)
			}
		}
	case []any:
		for _, item := range value {
			s.addValue(path+"[]", item)
		}
	case string:
		s.add("%s is a string", path)
	case float64:
		s.add("%s is a number", path)
	case bool:
		s.add("%s is a boolean", path)
	}
}

var (
	metricType   = regexp.MustCompile(`(?m)^# TYPE (\w+) (\w+)$`)
	metricSample = regexp.MustCompile(`(?m)^(\w+)\{(.*)\} `)
	metricLabel  = regexp.MustCompile(`(\w+)="(?:[^"\\]|\\.)*"`)
)

// metricSurface states the name, type and label names of each metric.
func metricSurface(t *testing.T, records string) surface {
	s := surface{}
	for _, file := range glob(t, records, "*.metrics") {
		text := readFile(t, file)
		for _, m := range metricType.FindAllSubmatch(text, -1) {
			s.add("metric %s (%s)", m[1], m[2])
		}
		for _, m := range metricSample.FindAllSubmatch(text, -1) {
			for _, label := range metricLabel.FindAllSubmatch(m[2], -1) {
				s.add("metric %s has label %s", m[1], label[1])
			}
		}
	}
	return s
}

// adminSurface states the routes, parameters, permissions and schemas of the node's OpenAPI document.
func adminSurface(t *testing.T, records string) surface {
	s := schemaSurface(t, "admin API", readFile(t, filepath.Join(records, "openapi.json")))
	for statement := range s {
		// A schema that comes to allow further keys refuses nothing that it has accepted.
		if strings.HasSuffix(statement, " additionalProperties = false") {
			delete(s, statement)
		}
	}
	return s
}

func glob(t *testing.T, dir, pattern string) []string {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, pattern))
	check(t, err)
	return files
}

func readFile(t *testing.T, path string) []byte {
	t.Helper()
	content, err := os.ReadFile(path)
	check(t, err)
	return content
}

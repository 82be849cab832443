//go:build linux

package guides

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/test/harness/manual"
)

// readmeProgram runs the README's service until it has made a receipt. It prints that, which stays in its queue, and
// the bills.
const readmeProgram = `package main

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/oncesql"
	"github.com/oncemq/oncemq/oncesql/oncepgx"
)

type Order struct {
	ID    string
	Cents int
}

func example(ctx context.Context) error {
%s}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func main() {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	db := must(pgx.Connect(ctx, os.Getenv("DATABASE_URL")))
	must(db.Exec(ctx, "CREATE TABLE bills (id text, cents int)"))
	session := must(must(oncemq.Dial(ctx, "amqp://127.0.0.1", nil)).OpenSession(ctx, nil))
	receipts := must(session.NewReceiver(ctx, "receipts", &oncemq.ReceiverOptions{Browse: true}))
	running, stop := context.WithCancel(ctx)
	go func() {
		defer stop()
		fmt.Println(must(receipts.Receive(ctx)).Message.Value)
	}()
	must(0, example(running))
	fmt.Println(must(pgx.CollectRows(must(db.Query(ctx, "TABLE bills")), pgx.RowToStructByPos[Order])))
}
`

// startDatabase starts PostgreSQL until the test ends, and names it in DATABASE_URL.
func startDatabase(t *testing.T) {
	t.Helper()
	server, err := localcluster.StartPostgres(t.Context(), "fsync=off")
	if err != nil && os.Getenv("ONCEMQ_SETUP") == "" {
		t.Skipf("run make setup first, as root: %v", err)
	}
	check(err)
	t.Cleanup(func() { check(server.Close()) })
	t.Setenv("DATABASE_URL", server.URL)
}

// installed returns the path of something that "make setup" installs.
func installed(t *testing.T, path string) string {
	t.Helper()
	path = filepath.Join(root, path)
	if _, err := os.Stat(path); err != nil && os.Getenv("ONCEMQ_SETUP") == "" {
		t.Skipf("run make setup first: %v", err)
	}
	return path
}

func fileText(name string) string { return string(must(os.ReadFile(name))) }

// TestReadmeRuns runs the README's commands and its worker, and compares the output with what the page shows. The demo
// is shortened, and the make commands are only compared with those that CI runs.
func TestReadmeRuns(t *testing.T) {
	enter(t)
	startDatabase(t)
	readme := must(manual.Read(root, "README.md"))
	for _, b := range readme.Blocks {
		if !slices.Contains([]string{"sh", "text", "go", "java"}, b.Language) {
			t.Errorf("README.md:%d: no test runs a block of %q", b.Line, b.Language)
		}
	}
	const starterTest = "jms/spring/test/src/test/java/io/github/oncemq/spring/ConnectionTest.java"
	words := func(text string) string { return strings.Join(strings.Fields(text), " ") }
	if !strings.Contains(words(fileText(root+"/"+starterTest)), words(readme.Code("java"))) {
		t.Errorf("%s does not run the README's listener", starterTest)
	}
	check(os.WriteFile("worker.go", fmt.Appendf(nil, readmeProgram, readme.Code("go")), 0o600))
	dir := must(os.Getwd())
	build := exec.CommandContext(t.Context(), "go", "build", "-C", root, "-o", dir+"/worker", dir+"/worker.go")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v:\n%s", err, out)
	}

	script := strings.NewReplacer(
		"make demo", "oncemq demo --duration 1s --rate 50 > demo",
		"oncemq trace", "./worker > receipts\n> trace oncemq trace",
	).Replace(readme.Code("sh"))
	sh(t, `make() { echo "make $*" >> made; }`+"\n"+script)

	if got, want := fileText("receipts"), `{"ID":"order-1","Cents":1250}`+"\n[{order-1 1250}]\n"; got != want {
		t.Errorf("the receipt and the bills are %q, want %q", got, want)
	}
	shown := readme.In("text")
	if got, want := wording(fileText("demo")), wording(shown[1].Code); want == "" || !strings.HasSuffix(got, want) {
		t.Errorf("the demo ends with\n%s\nbut the README shows\n%s", got, want)
	}
	if got, want := fileText("trace"), shown[0].Code; traceWording(got) != traceWording(want) {
		t.Errorf("the trace is\n%s\nbut the README shows\n%s", got, want)
	}
	for command := range strings.Lines(fileText("made")) {
		if !strings.Contains(fileText(root+"/.ci/run"), "\n"+command) {
			t.Errorf("the README has %q, which .ci/run does not run", command)
		}
	}
}

// wording removes the figures from the demo's output.
func wording(output string) string {
	return regexp.MustCompile(`\d+ times: min \d+, median \d+, max \d+ ms|none|\d+`).ReplaceAllString(output, "N")
}

// traceWording removes the times and the random IDs from a trace. It also removes the indentation, which depends on
// the time zone.
func traceWording(trace string) string {
	varying := regexp.MustCompile(`\d{4}-\d\d-\d\d \S+|[0-9a-f]{16,}|ID:[A-Z2-7]{26}`)
	return strings.Join(strings.Fields(varying.ReplaceAllString(trace, "")), " ")
}

func TestPythonExamplesRun(t *testing.T) {
	python := installed(t, ".cache/proton/bin/python")
	enter(t)
	check(os.WriteFile("examples.py", []byte(must(manual.Read(root, "docs/clients/amqp.md")).Code("python")), 0o600))
	sh(t, "oncemq serve --dev &\noncemq check ready --wait 2m\n'"+python+"' examples.py > printed\n")
	if got, want := fileText("printed"), "hello\nrolled-back\n"; got != want {
		t.Errorf("the examples printed %q, want %q", got, want)
	}
}

// TestCommandsInTheGuidesExist covers the commands that no test runs: those in prose and in console blocks.
func TestCommandsInTheGuidesExist(t *testing.T) {
	enter(t)
	sh(t, "oncemq man man1")
	invocation := regexp.MustCompile(`(?:^|[ \n])oncemq( [^|;>}\n]*)`)
	found := 0
	for _, page := range must(manual.Guides(root)) {
		texts := []string{strings.ReplaceAll(page.Code("console"), "\\\n", " ")}
		for _, span := range page.Spans() {
			texts = append(texts, strings.ReplaceAll(span, "\n", " "))
		}
		for _, m := range invocation.FindAllStringSubmatch(strings.Join(texts, "\n"), -1) {
			found++
			for _, kind := range []string{"queue", "topic"} { // the runbook takes KIND from an alert's label
				if err := inManPages(strings.Fields(strings.Replace(m[1], " KIND ", " "+kind+" ", 1))); err != nil {
					t.Errorf("%s: oncemq%s: %v", page.Path, m[1], err)
					break
				}
			}
		}
	}
	if found == 0 {
		t.Error("the guides name no command")
	}
}

// inManPages reports a subcommand or flag among args that the pages in ./man1 do not have.
func inManPages(args []string) error {
	page := "man1/oncemq"
	for len(args) > 0 && !strings.HasPrefix(args[0], "-") && len(must(filepath.Glob(page+"-*.1"))) > 0 {
		page, args = page+"-"+args[0], args[1:]
	}
	text, err := os.ReadFile(page + ".1")
	if err != nil {
		return fmt.Errorf("no such command: %w", err)
	}
	flags := regexp.MustCompile(`--[a-z-]+`)
	known := flags.FindAllString(strings.ReplaceAll(string(text), `\-`, "-"), -1)
	for _, flag := range flags.FindAllString(strings.Join(args, " "), -1) {
		if flag != "--help" && !slices.Contains(known, flag) {
			return fmt.Errorf("no flag %s", flag)
		}
	}
	return nil
}

package cli

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"unicode/utf16"

	"github.com/oncemq/oncemq/internal/input"
	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/internal/testing/certstest"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// desk is an operator's home directory, with a node that requires logins.
type desk struct {
	home, url, admin, token string
	names                   atomic.Int32
}

// newDesk sets HOME, so the test that calls it cannot be parallel; its subtests can.
func newDesk(t *testing.T) *desk {
	t.Helper()
	addrs, err := localcluster.FreeAddrs(3)
	if err != nil {
		t.Fatal(err)
	}
	d := &desk{home: t.TempDir(), url: "amqp://" + addrs[0], admin: addrs[1]}
	t.Setenv("HOME", d.home)
	t.Setenv("XDG_CONFIG_HOME", "")
	t.Setenv("GOGC", "100") // serve would otherwise tune the collector of the whole test process
	t.Setenv("GOMEMLIMIT", "off")
	d.write(t, "node.yaml", fmt.Sprintf("data: mq\nlisten: %s\nadmin: %s\npeer-listen: %s\ndisk-reserve: 1MiB\n",
		addrs[0], addrs[1], addrs[2]))
	ready, readyWriter := io.Pipe()
	ended := make(chan int)
	go func() {
		status := run(t.Context(), []string{"serve", "-c", "~/node.yaml"}, readyWriter, io.Discard)
		_ = readyWriter.Close()
		ended <- status
	}()
	t.Cleanup(func() { <-ended })
	if _, err := ready.Read(make([]byte, 1000)); err != nil {
		t.Fatalf("the node isn't ready: %v", err)
	}
	go func() { _, _ = io.Copy(io.Discard, ready) }()
	d.token = strings.TrimSpace(readText(t, filepath.Join(d.home, "mq", "admin.token")))
	d.must(t, "user add shop --role client -c ~/node.yaml --password-file "+d.write(t, "shop.password", "Köln 1\n"))
	return d
}

// name returns a name that no other subtest uses.
func (d *desk) name() string { return fmt.Sprint("n", d.names.Add(1)) }

// write creates a file in the home directory, and returns its name with ~.
func (d *desk) write(t *testing.T, name, text string) string {
	t.Helper()
	file := filepath.Join(d.home, name)
	if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return "~/" + name
}

// try runs a command line, with more arguments that may have spaces. The error includes the command's standard
// error.
func (*desk) try(ctx context.Context, line string, more ...string) (string, error) {
	var out, errs bytes.Buffer
	if status := runWith(ctx, append(strings.Fields(line), more...), strings.NewReader(""), &out, &errs); status != 0 {
		return out.String(), fmt.Errorf("status %d: %s", status, &errs)
	}
	return out.String(), nil
}

func (d *desk) must(t *testing.T, line string, more ...string) string {
	t.Helper()
	out, err := d.try(t.Context(), line, more...)
	if err != nil {
		t.Fatalf("oncemq %s: %v", line, err)
	}
	return out
}

// login logs in with a password file, by importing no messages.
func (d *desk) login(ctx context.Context, user, file string) (string, error) {
	_, err := d.try(ctx, "msg import inbox --url "+d.url+" --user "+user+" --password-file "+file)
	return "logged in", err
}

// fileReader is a command that reads a file.
type fileReader struct {
	// clean is a valid file, and want a part of what read then returns.
	clean, want string
	limit       int64
	read        func(ctx context.Context, file string) (string, error)
	// name is the file's name if that is fixed. Such a reader is not used in parallel.
	name string
	// anyBytes is set if the reader ignores text that is not UTF-8.
	anyBytes bool
}

func (d *desk) fileReaders(t *testing.T) map[string]fileReader {
	t.Helper()
	command := func(line string) func(context.Context, string) (string, error) {
		return func(ctx context.Context, file string) (string, error) { return d.try(ctx, line+" "+file) }
	}
	cert, key := certstest.New(t).Issue("node", "localhost")
	check := "config check --listen-tls 127.0.0.1:0 --tls-cert " + cert + " --tls-key " + key
	pem := func(flag, file string) fileReader {
		return fileReader{readText(t, file), "valid", input.MaxPEM, command(check + " " + flag), "", true}
	}
	return map[string]fileReader{
		"settings": {"name: mq1\ndata: /srv/Köln\n", "/srv/Köln\n", input.MaxSettings, command("config show -c"), "", false},
		"definitions": {
			"queues:\n- Köln\n", "add queue Köln\n", input.MaxDefinitions, command("def diff -c ~/node.yaml"), "", false,
		},
		"contexts": {
			"contexts:\n  Köln:\n    admin: 127.0.0.1:1\n", "Köln", input.MaxSettings,
			func(ctx context.Context, _ string) (string, error) { return d.try(ctx, "context ls") },
			".config/oncemq/contexts.yaml", false,
		},
		"import": {`{"value":{"is":"Köln"}}` + "\n", `{"is":"Köln"}`, input.MaxImportLine, d.importAndExport, "", false},
		"API token": {
			d.token + "\n", "shop", input.MaxSecret, command("user ls --admin " + d.admin + " --admin-token-file"), "", false,
		},
		"login password": {
			"Köln 1\n", "logged in", input.MaxSecret,
			func(ctx context.Context, file string) (string, error) { return d.login(ctx, "shop", file) }, "", false,
		},
		"new password": {"Köln 1\n", "logged in", input.MaxSecret, d.addUserAndLogin, "", false},
		"certificate":  pem("--tls-cert", cert), "key": pem("--tls-key", key), "CA": pem("--tls-client-ca", cert),
	}
}

func (d *desk) importAndExport(ctx context.Context, file string) (string, error) {
	queue := d.name()
	_, err := d.try(ctx, "msg import --user shop --password-file ~/shop.password --url "+d.url, queue, file)
	if err != nil {
		return "", err
	}
	return d.try(ctx, "msg export -c ~/node.yaml", queue)
}

func (d *desk) addUserAndLogin(ctx context.Context, file string) (string, error) {
	user := d.name()
	if _, err := d.try(ctx, "user add --role client -c ~/node.yaml --password-file "+file, user); err != nil {
		return "", err
	}
	return d.login(ctx, user, "~/shop.password")
}

func inUTF16(order binary.ByteOrder) func(string) string {
	return func(text string) string {
		b, _ := binary.Append(nil, order, utf16.Encode([]rune("\ufeff"+strings.ReplaceAll(text, "\n", "\r\n"))))
		return string(b)
	}
}

// savedAs has the ways in which editors and shells save the same text.
var savedAs = map[string]func(string) string{
	"clean":         func(text string) string { return text },
	"BOM and CRLF":  func(text string) string { return "\ufeff" + strings.ReplaceAll(text, "\n", "\r\n") },
	"UTF-16LE":      inUTF16(binary.LittleEndian),
	"UTF-16BE":      inUTF16(binary.BigEndian),
	"no last break": func(text string) string { return strings.TrimSuffix(text, "\n") },
	"spaces":        func(text string) string { return "\n  " + strings.ReplaceAll(text, "\n", " \t\n  ") },
}

var goType = regexp.MustCompile(`unmarshal|Go (struct|value)|!![a-z]+|strconv\.|\bu?int(8|16|32|64)\b|map\[| yaml:`)

func wantRefusal(t *testing.T, err error, parts ...string) {
	t.Helper()
	if err == nil || goType.MatchString(err.Error()) {
		t.Fatalf("got %v; want a refusal in plain words", err)
	}
	wantText(t, "the refusal", err.Error(), parts...)
}

func TestEveryFileIsReadTheSameWay(t *testing.T) {
	testkit.Slow(t)
	d := newDesk(t)
	for name, r := range d.fileReaders(t) {
		t.Run(name, func(t *testing.T) {
			file := r.name
			if file == "" {
				t.Parallel()
				file = d.name()
			}
			path := filepath.Join(d.home, file)
			defer func() { _ = os.Remove(path) }()
			for form, save := range savedAs {
				got, err := r.read(t.Context(), d.write(t, file, save(r.clean)))
				if err != nil || !strings.Contains(got, r.want) {
					t.Errorf("%s: %q, %v; want %q", form, got, err, r.want)
				}
			}
			if _, err := r.read(t.Context(), d.write(t, file, "\n# K\xf6ln\n"+r.clean)); !r.anyBytes {
				wantRefusal(t, err, file, "line 2", "not UTF-8", "save the file as UTF-8")
			} else if err != nil {
				t.Errorf("a comment in Latin-1: %v", err)
			}
			d.write(t, file, "")
			if err := os.Truncate(path, 1<<36); err != nil { // sparse, and too large to be read to its end
				t.Fatal(err)
			}
			_, err := r.read(t.Context(), "~/"+file)
			wantRefusal(t, err, file, "limit of "+input.FormatSize(r.limit))
			if !r.anyBytes {
				wantInterruptible(t, path, r)
			}
		})
	}
}

// wantInterruptible checks that a reader that waits for a pipe ends on a signal.
func wantInterruptible(t *testing.T, path string, r fileReader) {
	t.Helper()
	if err := os.Remove(path); err != nil {
		t.Fatal(err)
	}
	if err := syscall.Mkfifo(path, 0o600); err != nil {
		t.Fatal(err)
	}
	ctx, signal := context.WithCancel(t.Context())
	defer signal()
	go func() {
		if w, err := os.OpenFile(path, os.O_WRONLY, 0); err == nil { // returns once the reader has opened it
			signal()
			<-t.Context().Done()
			_ = w.Close()
		}
	}()
	_, err := r.read(ctx, path)
	wantRefusal(t, err, "interrupted")
}

func TestStoredPasswordKeepsItsSpaces(t *testing.T) {
	d := newDesk(t)
	file := d.write(t, "spaced", " \"Köln\"\u00a0#1 \r\n")
	d.must(t, "user add old --role client -c ~/node.yaml --keep-spaces --password-file "+file)
	d.must(t, "msg import inbox --url "+d.url+" --user old --keep-spaces --password-file "+file)
	_, err := d.login(t.Context(), "old", file)
	wantRefusal(t, err, "--keep-spaces keeps them")
	if _, err := d.login(t.Context(), "old", d.write(t, "trimmed", "\"Köln\"\u00a0#1\n")); err == nil {
		t.Error("the password works without its spaces")
	}
}

func TestAFileThatSetAPasswordAlsoLogsInWithIt(t *testing.T) {
	d := newDesk(t)
	file := d.write(t, "slip", "correct-horse \r\n")
	d.must(t, "user add anna --role admin -c ~/node.yaml --password-file "+file)
	d.must(t, "user test anna -c ~/node.yaml --password-file "+file)
	d.must(t, "queue ls -c ~/node.yaml --admin-user anna --admin-user-password-file "+file)
}

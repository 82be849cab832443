package cli

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
)

// deadAddr refuses every connection. A port that was free a moment ago might be another test's by now.
const deadAddr = "127.0.0.1:0"

func writeTemp(t *testing.T, name, text string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

// exported returns n lines for msg import.
func exported(o operator, n int) string {
	o.Helper()
	o.all("queue create sample", "queue purge sample", "msg send sample pears")
	line, _ := execute(o.T, exitOK, "msg", "export", "sample", "--admin", o.admin)
	return strings.Repeat(line, n)
}

func TestCommandsFollowTheContextAndFailOver(t *testing.T) {
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	n := startNode(t, filepath.Join(t.TempDir(), "n1"))
	o := operator{t, n.admin}
	file := writeTemp(t, "lines", exported(o, 2))
	do := func(status int, line string) string {
		t.Helper()
		out, errs := execute(t, status, strings.Fields(line)...)
		return out + errs
	}
	do(exitOK, "context add prod --admin "+deadAddr+","+n.admin)
	do(exitOK, "context use prod")
	wantText(t, "status", do(exitOK, "cluster status"), "leader 1", "using "+n.admin)
	for _, line := range []string{
		"queue create q", "msg send q figs", "msg import q " + file, "msg export q", "top --once --every 10ms", "events",
		"check cluster", "backup create " + filepath.Join(t.TempDir(), "backup"),
		"bench raw --duration 100ms --outstanding 1", "bench send --duration 100ms --rate 50 --connections 1",
	} {
		do(exitOK, line)
	}
	o.wantCount("q", "3")

	wantText(t, "drain", do(exitFailed, "cluster drain --timeout 0"), deadAddr)
	wantText(t, "check", do(exitWrong, "check ready"), deadAddr)
	do(exitOK, "check ready --admin "+n.admin)

	settings := writeTemp(t, "oncemq.yaml", "listen: "+strings.TrimPrefix(n.url, "amqp://")+"\nadmin: "+deadAddr+"\n")
	do(exitOK, "msg import q "+file+" -c "+settings)
	do(exitOK, "context add amqp --admin "+deadAddr+" --url "+n.url)
	do(exitOK, "msg import q "+file+" --context amqp")
	o.wantCount("q", "7")

	do(exitOK, "context add down --admin "+deadAddr+",localhost:0")
	for _, line := range []string{"msg import q " + file, "msg export q", "bench send", "queue ls"} {
		wantText(t, line, do(exitFailed, line+" --context down"), "no node answers", deadAddr, "localhost:0")
	}
	do(exitOK, "context add last --admin "+deadAddr+" --admin "+n.admin)
	if output := do(exitOK, "context show last"); strings.Contains(output, deadAddr) ||
		!strings.Contains(output, n.admin) {
		t.Errorf("the last --admin must replace an earlier one: %s", output)
	}
	for _, flags := range []string{"--admin mq1:8161", "--admin 127.0.0.1:1,", "--url amqp://u:secret@mq1"} {
		if output := do(exitWrong, "context add bad "+flags); strings.Contains(output, "secret") {
			t.Errorf("the error shows the password: %s", output)
		}
	}
}

func TestCommandsAboutOneNodeDoNotFailOver(t *testing.T) {
	for name, want := range map[string]bool{
		"cluster drain": false, "cluster prepare-stop": false, "check ready": false, "config reload": false,
		"cluster status": true, "check cluster": true, "queue purge": true, "bench send": true,
	} {
		c, _, err := rootCommand(io.Discard).Find(strings.Fields(name))
		if err != nil || c.CommandPath() != "oncemq "+name || failsOver.of(c) != want {
			t.Errorf("%q must exist, with failsOver %v: %v", name, want, err)
		}
	}
}

func TestMemberURLsNeverNameThisMachineForARemoteCluster(t *testing.T) {
	cl := adminapi.Cluster{Node: 2, Members: []adminapi.Member{
		{Node: 1, Peer: "10.0.0.1:5673", AMQP: "127.0.0.1:5672", AMQPS: "mq1:5671"},
		{Node: 2, Peer: "10.0.0.2:5673", AMQP: "127.0.0.1:6672", AMQPS: "mq2:5671"},
		{Node: 3, Peer: "10.0.0.3:5673", AMQP: "127.0.0.1:5672", AMQPS: "127.0.0.1:5671"},
	}}
	if got := memberURLs(&cl, false, false); got != "amqps://mq2:5671,mq1:5671" {
		t.Errorf("from another machine: %s", got)
	}
	if got := memberURLs(&cl, true, false); got != "amqp://127.0.0.1:6672" {
		t.Errorf("from the machine of node 2: %s", got)
	}
}

// refusingAddr returns an address with a real port on which nothing can listen: that of a connection's client end.
func refusingAddr(t *testing.T) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}} // binding reserves the port
	conn, err := dialer.DialContext(t.Context(), "tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return conn.LocalAddr().String()
}

func TestAMQPCommandsGiveUpIfNothingListens(t *testing.T) {
	t.Parallel()
	url := "amqp://" + refusingAddr(t)
	for _, line := range []string{"msg import q " + writeTemp(t, "lines", ""), "bench send"} {
		_, errs := execute(t, exitFailed, append(strings.Fields(line), "--url", url)...)
		wantText(t, line, errs, "cannot connect to "+url, "is a node running there?")
	}
}

// interruptOn runs a command until it has written a line with the given text to standard error, then interrupts it. It
// returns the rest of standard error.
func interruptOn(t *testing.T, text string, stdin io.Reader, args ...string) string {
	t.Helper()
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	errs, w := io.Pipe()
	go func() { _ = w.CloseWithError(fmt.Errorf("status %d", runWith(ctx, args, stdin, io.Discard, w))) }()
	r := bufio.NewReader(errs)
	for output := ""; !strings.Contains(output, text); {
		line, err := r.ReadString('\n')
		output += line
		if err != nil {
			t.Fatalf("%v ended with %v without saying %q: %s", args, err, text, output)
		}
	}
	interrupt()
	rest, _ := io.ReadAll(r)
	return string(rest)
}

func TestWaitsAreAnnounced(t *testing.T) {
	t.Parallel()
	frozen, err := net.Listen("tcp", "127.0.0.1:0") // the kernel accepts connections, but nothing reads them
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = frozen.Close() })
	addr := frozen.Addr().String()
	for _, tc := range []struct{ line, notice, then string }{
		{"cluster step-down --admin " + addr, "waiting for " + addr, "may have taken effect"},
		{"msg import q --url " + addr, "waiting for " + addr, "interrupted"},
		{"check ready --wait 1h --admin " + deadAddr, "waiting for the check to pass", ""},
		{"msg send q --admin " + addr, "waiting for standard input", "interrupted"},
	} {
		t.Run(tc.notice, func(t *testing.T) {
			t.Parallel()
			stdin := stuck{func() {}, t.Context().Done()}
			wantText(t, tc.line, interruptOn(t, tc.notice, stdin, strings.Fields(tc.line)...), tc.then)
		})
	}
}

func TestImport(t *testing.T) {
	t.Parallel()
	n := startNode(t, filepath.Join(t.TempDir(), "n1"))
	lines := exported(operator{t, n.admin}, 25)
	file := writeTemp(t, "lines", lines)
	t.Run("fills a queue and says where to resume", func(t *testing.T) {
		o := operator{t, n.admin}
		o.all("policy set small max-messages=7")
		wantText(t, "import", o.run(exitFailed, "msg import small "+file), "no capacity for line 8", "resume with --after 7")
		o.wantCount("small", "7")
		o.all("policy rm small", "msg import small "+file+" --after 7")
		o.wantCount("small", "25")
	})
	t.Run("says that a full queue holds it back", func(t *testing.T) {
		o := operator{t, n.admin}
		o.all("policy set held max-messages=1 when-full=hold", "queue create held", "msg send held first")
		rest := interruptOn(t, "it is full", nil, "msg", "import", "held", file, "--url", n.url)
		wantText(t, "import", rest, "interrupted", "resume with --after 0")
		o.wantCount("held", "1")
	})
	t.Run("reads the password from standard input", func(t *testing.T) {
		o := operator{t, n.admin}
		o.all("user add shop --role client --password-file " + writeTemp(t, "password", "s3cret\n"))
		args := []string{"msg", "import", "mine", file, "--url", n.url, "--user", "shop", "--password-file", "-"}
		for password, want := range map[string]int{"s3cret\n": exitOK, "wrong\n": exitFailed} {
			var errs bytes.Buffer
			if got := runWith(t.Context(), args, strings.NewReader(password), io.Discard, &errs); got != want {
				t.Errorf("password %q: status %d, want %d: %s", password, got, want, &errs)
			}
		}
		o.wantCount("mine", "25")
		wantText(t, "import", o.run(exitWrong, "msg import mine --user shop --password-file -"), "both")
	})
}

// TestShownDefaultAddressesApplyWithoutAContext resolves the addresses and connects to nothing.
func TestShownDefaultAddressesApplyWithoutAContext(t *testing.T) {
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	t.Setenv("HOME", t.TempDir())
	for line, flag := range map[string]string{"bench send": "urls", "msg import": "url", "bench raw": "admin"} {
		c, _, err := rootCommand(io.Discard).Find(strings.Fields(line))
		if err != nil {
			t.Fatal(err)
		}
		b, err := brokerOf(c, flag)
		got := b.urls
		if flag == "admin" {
			api, failed := clientOf(c)
			got, err = api.Addr, failed
		}
		if want := c.Flag(flag).DefValue; err != nil || got != want {
			t.Errorf("%s uses %q (%v), but the help of --%s shows %q", line, got, err, flag, want)
		}
	}
}

package compat

import (
	"bufio"
	"cmp"
	"context"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/internal/testing/certstest"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// argumentValues replace the arguments in a command's usage. They name what populatedNode creates.
var argumentValues = map[string]string{
	"QUEUE": "orders", "ADDRESS": "orders", "TO": "spare", "TOPIC": "prices", "NAME": "till", "USER": "shop",
	"ROLE": "client", "ROLE...": "client", "PATTERN": "orders.#", "GRANT...": "spare=send", "LIMIT=N...": "links=9",
	"SETTING=VALUE...": "max-failures=3", "POSITION": "2", "MESSAGE-ID": "order-17", "XID": "sale-1",
	"XID|TOKEN/N": "sale-1", "NODE": "1", "NODE...": "1", "FILE": "definitions.yaml",
}

// moreArguments are added to the commands that need them to get as far as a request, or to end.
var moreArguments = map[string]string{
	"top": "--once", "check queue": "--max-depth 99", "msg copy": "--limit 1", "msg move": "--limit 1",
	"msg rm": "--limit 1 --yes", "msg send": "text", "user add": "--password-file password",
	"user passwd": "--password-file password", "msg export": "-", "backup create": "-",
	"check cert": "--days 0", "check disk": "--min-free 0", "trace": "order-17",
	"bridge add": "--from idle --to prices", "bridge set": "--to prices",
	"route add": "--from idle --to prices", "route set": "--to prices",
	"schedule add": "--to idle --cron @daily", "schedule set": "--cron @weekly",
	"dlq purge": "--yes", "queue purge": "--yes", "queue rm": "--yes", "tx rollback": "--yes",
}

// notReads are the commands that have --admin, but need more than the admin API or do not ask a node.
var notReads = regexp.MustCompile(
	`^(bench|context|serve|config (check|show|diff)|msg (import|recv)|check probe|backup verify)`)

// needCluster are the commands that fail with a single node.
var needCluster = regexp.MustCompile(`^(check (standby|production)|cluster promote)`)

// newCommands has the first words of the commands that ask for something which the last release lacks.
var newCommands []string

// TestTodaysReadCommandsWorkWithReleasedNodes finds the read commands by trying all commands on today's node: they
// are those that send no request that changes something. During an upgrade, each must work with a released node too.
func TestTodaysReadCommandsWorkWithReleasedNodes(t *testing.T) {
	t.Parallel()
	client := buildClient(t, release)
	now := populatedNode(t, today, client)
	reads := slices.DeleteFunc(allCommands(t), func(command []string) bool {
		out, asked, err := now.try(command)
		if err != nil && asked != askedToChange && !strings.Contains(out, "unknown flag: --admin") {
			t.Errorf("oncemq %s: %v: %s\nadd what it needs to argumentValues or moreArguments", command, err, out)
		}
		return err != nil || asked != askedToRead
	})
	t.Logf("%d read commands", len(reads))
	if len(reads) < 40 {
		t.Fatalf("too few: %v", reads)
	}
	old := populatedNode(t, release, client)
	for _, command := range reads {
		if old.lacks(strings.Join(command, " ")) {
			continue
		}
		if out, _, err := old.try(command); err != nil {
			t.Errorf("oncemq %s with a node of %s: %v: %s", command, release, err, out)
		}
	}
}

// commandHeading matches a heading of the command reference: the words of a command, and then its arguments.
var commandHeading = regexp.MustCompile("(?m)^###? `([a-z][\\w-]*(?: [a-z][\\w-]*)*)(.*)`$")

// allCommands returns the words and the required arguments of each command in the reference, which is generated from
// the command tree.
func allCommands(t *testing.T) (all [][]string) {
	reference := string(readFile(t, filepath.Join(today.tree(t), "docs", "reference", "commands.md")))
	for _, heading := range commandHeading.FindAllStringSubmatch(reference, -1) {
		name, usage := heading[1], heading[2]
		if notReads.MatchString(name) || needCluster.MatchString(name) ||
			regexp.MustCompile("# `"+name+" [a-z]").MatchString(reference) {
			continue // the latter only groups other commands
		}
		command := strings.Fields(name)
		for word := range strings.FieldsSeq(usage) {
			if strings.HasPrefix(word, "[") || strings.HasPrefix(word, "-") {
				break
			}
			command = append(command, word)
		}
		all = append(all, append(command, strings.Fields(moreArguments[name])...))
	}
	return all
}

// request is the most that a command has asked of a node.
type request int32

const (
	askedNothing request = iota
	askedToRead
	askedToChange
)

// readOnlyNode is a node behind a proxy that refuses every request for a change.
type readOnlyNode struct {
	t          *testing.T
	dir        string
	proxy      string
	connection string // the ID of the client's connection
	version    version
	asked      atomic.Int32
}

// lacks reports whether a command line is for a feature that is newer than the node.
func (n *readOnlyNode) lacks(line string) bool {
	isNew := func(command string) bool { return strings.HasPrefix(line, command) }
	return n.version == release && slices.ContainsFunc(newCommands, isNew)
}

// populatedNode starts a node with one of everything that the commands can show.
func populatedNode(t *testing.T, v version, client string) *readOnlyNode {
	cert, key := certstest.New(t).Issue("server", "127.0.0.1")
	c := cluster.StartWith(t, localcluster.Config{Binary: v.binary(t), Dir: t.TempDir(), Nodes: 1, Flags: []string{
		"--admin-tls", "127.0.0.1:0", "--tls-cert", cert, "--tls-key", key,
	}})
	n, address := &readOnlyNode{t: t, dir: t.TempDir(), version: v}, c.Nodes[0].Admin
	own := func(line string) []byte {
		return run(t, n.dir, v.binary(t), append(strings.Fields(line), "--admin", address)...)
	}
	check(t, os.WriteFile(filepath.Join(n.dir, "password"), []byte("s3cret"), 0o600))
	for _, line := range []string{
		"user add shop --password-file password --role admin", "limit set shop connections=10", "token add shop laptop",
		"policy set orders.# max-messages=1000", "topic create prices", "queue create orders",
		"grant set shop orders.#=send",
		"msg send orders pears --id order-17", "msg send orders figs --duplicate-id order-18",
		"queue create idle", "bridge add till --from idle --to orders", "route add till --from idle --to orders",
		"schedule add till --to idle --cron @yearly",
	} {
		if !n.lacks(line) {
			own(line)
		}
	}
	populate := exec.CommandContext(t.Context(), client, "populate", c.URLs())
	said, err := populate.StdoutPipe()
	check(t, err)
	check(t, populate.Start())
	t.Cleanup(func() { _ = populate.Wait() }) // it is killed when the test's context ends
	_, err = bufio.NewReader(said).ReadString('\n')
	check(t, err)
	n.connection = strings.TrimSpace(string(own("conn ls --where client=till-1 -o name")))
	check(t, os.WriteFile(filepath.Join(n.dir, "definitions.yaml"), own("def export"), 0o600))
	n.startProxy(address)
	return n
}

func (n *readOnlyNode) startProxy(address string) {
	forward := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: address})
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet && r.Method != http.MethodOptions && r.URL.Path != "/api/v1/definitions/diff" {
			n.asked.Store(int32(askedToChange))
			http.Error(w, "this test allows no changes", http.StatusMethodNotAllowed)
			return
		}
		n.asked.CompareAndSwap(int32(askedNothing), int32(askedToRead))
		forward.ServeHTTP(w, r)
	}))
	n.t.Cleanup(proxy.Close)
	n.proxy = proxy.Listener.Addr().String()
}

// try runs one of today's commands in an empty environment, and returns the end of its output.
func (n *readOnlyNode) try(command []string) (output string, asked request, err error) {
	var args []string
	for _, word := range command {
		if word == "ID" {
			word = n.connection
		} else if word == "QUEUE" && command[0] == "dlq" {
			word = "DLQ.orders"
		}
		args = append(args, cmp.Or(argumentValues[word], word))
	}
	ctx, cancel := context.WithTimeout(n.t.Context(), hangTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, today.binary(n.t), append(args, "--admin", n.proxy)...)
	cmd.Dir, cmd.Env = n.dir, []string{"XDG_CONFIG_HOME=" + n.dir, "TMPDIR=" + n.dir}
	out, err := cmd.CombinedOutput()
	return string(out[max(0, len(out)-500):]), request(n.asked.Swap(int32(askedNothing))), err
}

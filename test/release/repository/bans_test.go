package repository

import (
	"go/parser"
	"go/token"
	"os"
	"path"
	"slices"
	"strings"
	"testing"
)

// Each group of packages includes those before it. The names are folders below internal.
const (
	replicated = `broker/state broker/state/keys broker/state/match broker/state/seqnum broker/state/slab
		broker/state/timers broker/command message message/bodyhash message/selector`
	timeless = replicated + " broker/state/compact cluster/forming varint"
	pure     = timeless + ` protocol/amqp protocol/amqp/engine protocol/core protocol/openmq protocol/openwire
		protocol/stomp protocol/wire`
)

// serving are the packages that share counters and a login service between connections.
const serving = `budget gateway protocol/amqp/frontend protocol/core/frontend protocol/openmq/frontend
	protocol/openwire/frontend protocol/stomp/frontend`

// bans lists what packages must not import, outside their tests. "/..." includes the packages below a path.
var bans = []struct{ packages, imports, why string }{
	{replicated, "hash/maphash reflect runtime sort unsafe", "every node must get the same result"},
	{timeless, "time unicode", "clocks and Unicode tables differ between nodes"},
	{pure, "context sync/... math/rand/... crypto/rand net/...", "a core has one owner, and neither waits nor draws"},
	{"bridge", "context sync crypto/rand", "the simulator drives it"},
	{serving, "io math/rand/...", "the simulator drives it"},
	{pure + " bridge client " + serving, "net os/... log/... io/fs syscall", "it does no I/O"},
}

// owners lists the only files that may import a library, by patterns.
var owners = map[string]string{
	"github.com/xdg-go/...": "internal/security/auth/*",
	"github.com/coder/...":  "internal/transport/websocket/* internal/server/*_test.go",
	"go.etcd.io/raft/...":   "internal/cluster/replica/*",
	"github.com/cockroachdb/pebble/...": `internal/storage/kv/* internal/storage/*/*_test.go
		test/guarantees/faults/digest_linux_test.go`,
}

// Pebble's file system interface is also that of the log, so the packages that provide file systems import it.
const (
	pebbleFiles = "github.com/cockroachdb/pebble/v2/vfs"
	fileSystems = "internal/storage/fsys/* internal/testing/testdisk/*"
)

func hasImport(list, imported string) bool {
	return slices.ContainsFunc(strings.Fields(list), func(pattern string) bool {
		root, isTree := strings.CutSuffix(pattern, "/...")
		return imported == root || isTree && strings.HasPrefix(imported, root+"/")
	})
}

func hasFile(patterns, file string) bool {
	return slices.ContainsFunc(strings.Fields(patterns), func(p string) bool { return must(path.Match(p, file)) })
}

func TestNoFileImportsWhatIsBanned(t *testing.T) {
	for _, ban := range bans {
		for name := range strings.FieldsSeq(ban.packages) {
			must(os.Stat("internal/" + name)) // a package that has moved would escape its bans
		}
	}
	eachGoFile(t, ".", func(file string, text []byte) {
		for _, spec := range must(parser.ParseFile(token.NewFileSet(), file, text, parser.ImportsOnly)).Imports {
			if why := whyBanned(file, strings.Trim(spec.Path.Value, `"`)); why != "" {
				t.Errorf("%s must not import %s: %s", file, spec.Path.Value, why)
			}
		}
	})
}

// The tests' tools, and above all their deliberate bugs, must not reach a release or distract a reader of the product.
func TestProductKnowsNothingOfTheTestsTools(t *testing.T) {
	eachGoFile(t, ".", func(file string, text []byte) {
		if strings.HasSuffix(file, "_test.go") || strings.HasPrefix(file, "test/") ||
			strings.HasPrefix(file, "internal/testing/") {
			return
		}
		for _, spec := range must(parser.ParseFile(token.NewFileSet(), file, text, parser.ImportsOnly)).Imports {
			if hasImport(module+"/internal/testing/...", strings.Trim(spec.Path.Value, `"`)) {
				t.Errorf("%s must not import %s, which is only for tests", file, spec.Path.Value)
			}
		}
		if strings.Contains(strings.ToLower(string(text)), "mutant") {
			t.Errorf("%s mentions a mutant: write it as an edit in internal/testing/mutant", file)
		}
	})
}

// whyBanned returns the reason for which a file must not import a package, or "" if it may.
func whyBanned(file, imported string) string {
	if imported == pebbleFiles && hasFile(fileSystems, file) {
		return ""
	}
	for library, files := range owners {
		if hasImport(library, imported) && !hasFile(files, file) {
			return "that library stays behind " + strings.Fields(files)[0]
		}
	}
	name, isInternal := strings.CutPrefix(path.Dir(file), "internal/")
	if !isInternal || strings.HasSuffix(file, "_test.go") {
		return ""
	}
	for _, ban := range bans {
		if slices.Contains(strings.Fields(ban.packages), name) && hasImport(ban.imports, imported) {
			return ban.why
		}
	}
	return ""
}

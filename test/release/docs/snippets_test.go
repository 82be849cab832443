package docs

import (
	"errors"
	"fmt"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/test/harness/manual"
)

var goImports = []string{
	"cmp", "context", "database/sql", "errors", "fmt", "log/slog", "os", "strings", "testing", "time",
	"github.com/oncemq/oncemq", "github.com/oncemq/oncemq/oncesql", "github.com/oncemq/oncemq/oncetest",
	"github.com/oncemq/oncemq/oncesql/oncepgx", "github.com/jackc/pgx/v5", "github.com/jackc/pgx/v5/pgxpool",
	"gorm.io/gorm",
}

// goScope is what a Go snippet may use without declaring it.
const goScope = `
type Order struct {
	ID, Customer string
	Cents        int
}

var (
	ctx              context.Context
	client           *oncemq.Client
	session          *oncemq.Session
	sender, receipts *oncemq.Sender
	orders           *oncemq.Receiver
	delivery         *oncemq.Delivery
	tx               *oncemq.Tx
	messages         []*oncemq.Message
	message          *oncemq.Message
	inbox            *oncesql.Inbox
	outbox           *oncesql.Outbox
	pool             *pgxpool.Pool
	orm              *gorm.DB
	service          *oncesql.Service[pgx.Tx]
	order            Order
	db               *sql.DB
	sqlTx            *sql.Tx
	password, saved  string
	brokerURL        string
	databaseURL      string
	errInvalid       error
	charge           func(context.Context, *oncemq.Message) error
	chargeOnce       func(context.Context, string, *oncemq.Message) error
	pay              func(ctx context.Context, run, employee string) error
	errBankIsBusy    error
	placeOrder       func(*testing.T, string)
)
`

// goFile puts all Go snippets into one file. Line directives make errors name the page.
func goFile(pages []manual.Page) (source string, snippets int) {
	source = "package snippets\n"
	for _, path := range goImports {
		source += fmt.Sprintf("import %q\n", path)
	}
	source += goScope
	for _, page := range pages {
		for _, b := range page.In("go") {
			if strings.HasPrefix(b.Code, "package ") {
				continue // test/operations/guides runs whole programs
			}
			code := fmt.Sprintf("//line %s:%d\n%s", page.Path, b.Line, b.Code)
			if !strings.HasPrefix(b.Code, "func ") {
				code = "func _() error {\n" + code + "return nil\n}\n"
			}
			source += code
			snippets++
		}
	}
	return source, snippets
}

func TestGoSnippetsCompile(t *testing.T) {
	t.Parallel()
	source, snippets := goFile(must(manual.Guides(root)))
	if snippets == 0 {
		t.Fatal("the guides have no Go snippets")
	}
	list := exec.CommandContext(t.Context(), "go",
		append([]string{"list", "-deps", "-export", "-f", "{{.ImportPath}} {{.Export}}"}, goImports...)...)
	list.Stderr = t.Output()
	exports := strings.Fields(string(must(list.Output())))
	set := token.NewFileSet()
	file, err := parser.ParseFile(set, "snippets.go", source, 0)
	if err != nil {
		t.Fatal(err)
	}
	config := types.Config{
		Importer: importer.ForCompiler(set, "gc", func(path string) (io.ReadCloser, error) {
			return os.Open(exports[slices.Index(exports, path)+1])
		}),
		Error: func(err error) {
			// A snippet may stop before it uses a result.
			if e := (types.Error{}); !errors.As(err, &e) || !strings.Contains(e.Msg, "and not used") {
				t.Error(err)
			}
		},
	}
	_, _ = config.Check("snippets", set, []*ast.File{file}, nil) // config.Error has seen every error
}

func TestShopsPageShowsItsDefinitions(t *testing.T) {
	t.Parallel()
	shown := must(manual.Read(root, "examples/shop/README.md")).Code("yaml")
	if file := string(must(os.ReadFile(root + "/examples/shop/definitions.yaml"))); shown != file {
		t.Errorf("the page shows\n%s\nbut the file has\n%s", shown, file)
	}
}

func TestJavaSnippetsCompile(t *testing.T) {
	t.Parallel()
	const lib = root + "/test/harness/jms/target/lib"
	if _, err := os.Stat(lib); err != nil && os.Getenv("ONCEMQ_SETUP") == "" {
		t.Skipf("run make setup first: %v", err)
	}
	var methods []string
	for _, page := range must(manual.Guides(root)) {
		for _, b := range page.In("java") {
			if strings.HasPrefix(b.Code, "import ") || strings.HasPrefix(b.Code, "package ") {
				continue // test/operations/guides and test/guarantees/database run whole programs
			}
			if strings.HasPrefix(b.Code, "@") { // an annotated method
				methods = append(methods, b.Code)
				continue
			}
			methods = append(methods, fmt.Sprintf("void snippet%d() throws Exception {\n%s}\n", len(methods), b.Code))
		}
	}
	if len(methods) == 0 {
		t.Fatal("the guides have no Java snippets")
	}
	const scope = "OncemqConnectionFactory factory; Session session; Message message; String password;\n" +
		"javax.sql.DataSource database; Inbox inbox; Outbox outbox;\n" +
		"org.springframework.messaging.simp.config.MessageBrokerRegistry registry; String user, reply;\n" +
		"org.springframework.messaging.simp.SimpMessagingTemplate template;\n"
	file := filepath.Join(t.TempDir(), "Snippets.java")
	const imports = "import org.springframework.jms.annotation.*;\n" +
		"import org.springframework.messaging.handler.annotation.*;\n"
	err := os.WriteFile(file, []byte(imports+manual.JavaClass("Snippets", scope+strings.Join(methods, ""))), 0o600)
	if err != nil {
		t.Fatal(err)
	}
	javac := exec.CommandContext(t.Context(), "javac", "-J-XX:TieredStopAtLevel=1", "-proc:none", "-encoding", "UTF-8",
		"-cp", lib+"/*:"+root+"/.cache/clients/relay-4.2.0/*:"+root+"/jms/spring/test/target/boot4/dependency/*", file)
	if out, err := javac.CombinedOutput(); err != nil {
		t.Fatalf("%v:\n%s", err, out)
	}
}

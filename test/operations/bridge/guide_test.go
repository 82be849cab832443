package bridge

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/oncemq/oncemq/test/harness/cluster"
	"github.com/oncemq/oncemq/test/harness/manual"
)

// guide has the steps of a page of the manual that have yet to run.
type guide struct {
	site    *site
	dir     string
	scripts []string
}

// readGuide prepares a page's commands to run in dir, with addr in place of the other broker's example address.
func (s *site) readGuide(page, dir, example, addr string) *guide {
	g := &guide{site: s, dir: dir}
	// The broker's page has the commands of the first two steps, and the common page has the rest.
	for _, name := range []string{page, "README.md"} {
		for _, block := range must(manual.Read("../../..", "docs/moving/"+name)).In("sh") {
			g.scripts = append(g.scripts, strings.ReplaceAll(block.Code, example, addr))
		}
	}
	return g
}

func (g *guide) next() {
	tb := g.site.tb
	tb.Helper()
	cmd := exec.Command("bash", "-euo", "pipefail", "-c", g.scripts[0])
	cmd.Dir = g.dir
	cmd.Env = append(os.Environ(), "ONCEMQ_ADMIN="+g.site.Leader().Admin, "XDG_CONFIG_HOME="+tb.TempDir(),
		"PATH="+filepath.Dir(cluster.Binary(tb))+":"+os.Getenv("PATH"))
	if text, err := cmd.CombinedOutput(); err != nil {
		tb.Fatalf("%s: %v\n%s", g.scripts[0], err, text)
	}
	g.scripts = g.scripts[1:]
}

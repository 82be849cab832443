// Package console serves the files of the web console and of the demo's live page, which are embedded in the binary.
//
// The files are plain ES modules with no build step and no third-party code. They get all data from the admin API, so
// this package knows nothing about the broker, and serves the same bytes to every client.
//
// The pages create elements only through web/lib/dom.js, which never parses markup. The content security policy makes
// the browser enforce that, so a name or a message body cannot become code.
package console

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"embed"
	"fmt"
	"io/fs"
	"net/http"
	"path"
	"strconv"
	"strings"
	"sync"
	"time"
)

//go:embed web
var files embed.FS

const securityPolicy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " +
	"base-uri 'none'; form-action 'none'; frame-ancestors 'none'; " +
	"require-trusted-types-for 'script'; trusted-types 'none'"

// mediaTypes does not depend on the system's table, because browsers refuse a module of the wrong type.
var mediaTypes = map[string]string{
	".html": "text/html; charset=utf-8",
	".js":   "text/javascript; charset=utf-8",
	".css":  "text/css; charset=utf-8",
	".svg":  "image/svg+xml",
}

// Handler serves the console at /, and its files below.
func Handler() http.Handler { return site("index.html") }

// DemoHandler serves the demo's live page at /, and its files below.
func DemoHandler() http.Handler { return site("demo.html") }

// site is the name of the file that is served for /.
type site string

// version is a directory name that changes with the files. The pages load their files through it, so a browser can
// keep those for good, and still gets new ones after an upgrade.
var version = sync.OnceValue(func() string {
	sum := sha256.New()
	_ = fs.WalkDir(files, "web", func(name string, _ fs.DirEntry, _ error) error { // embedded files cannot fail
		content, _ := files.ReadFile(name) // a directory has none
		sum.Write(content)
		return nil
	})
	return fmt.Sprintf("/%.6x/", sum.Sum(nil))
})

func (index site) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	name, versioned := strings.CutPrefix(r.URL.Path, version())
	name = cmp.Or(strings.TrimPrefix(name, "/"), string(index))
	content, err := files.ReadFile("web/" + name)
	if err != nil {
		http.NotFound(w, r)
		return
	}
	if path.Ext(name) == ".html" {
		content = bytes.ReplaceAll(content, []byte(`="./`), []byte(`=".`+version()))
	}
	header := w.Header()
	header.Set("Content-Type", mediaTypes[path.Ext(name)])
	header.Set("Content-Security-Policy", securityPolicy)
	header.Set("Cross-Origin-Opener-Policy", "same-origin")
	header.Set("Referrer-Policy", "no-referrer")
	header.Set("ETag", strconv.Quote(version()))
	header.Set("Cache-Control", "no-cache")
	if versioned {
		header.Set("Cache-Control", "max-age=31536000, immutable")
	}
	http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(content))
}

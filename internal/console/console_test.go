package console

import (
	"io/fs"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
)

func TestEveryFileIsServedUnderTheSecurityPolicy(t *testing.T) {
	foreign := regexp.MustCompile(`innerHTML|outerHTML|insertAdjacentHTML|document\.write|(src|href)="(https?:)?//`)
	served := 0
	err := fs.WalkDir(files, "web", func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		r, w := httptest.NewRequest("GET", strings.TrimPrefix(name, "web"), nil), httptest.NewRecorder()
		Handler().ServeHTTP(w, r)
		policy := w.Header().Get("Content-Security-Policy")
		if w.Code != 200 || w.Header().Get("Content-Type") == "" || !strings.HasPrefix(policy, "default-src 'none'") {
			t.Errorf("%s: %d %v", name, w.Code, w.Header())
		}
		if found := foreign.FindString(w.Body.String()); found != "" {
			t.Errorf("%s parses markup, or loads from another host: %s", name, found)
		}
		r.Header.Set("If-None-Match", w.Header().Get("ETag"))
		w = httptest.NewRecorder()
		Handler().ServeHTTP(w, r)
		if w.Code != 304 {
			t.Errorf("%s was sent again: %d", name, w.Code)
		}
		served++
		return nil
	})
	if err != nil || served == 0 {
		t.Fatal(served, err)
	}
}

func TestOnlyVersionedFilesAreCachedForGood(t *testing.T) {
	page, script := httptest.NewRecorder(), httptest.NewRecorder()
	Handler().ServeHTTP(page, httptest.NewRequest("GET", "/", nil))
	link := regexp.MustCompile(`src="\.(.*?)"`).FindStringSubmatch(page.Body.String())
	if link == nil || page.Header().Get("Cache-Control") != "no-cache" {
		t.Fatalf("%v\n%s", page.Header(), page.Body)
	}
	Handler().ServeHTTP(script, httptest.NewRequest("GET", link[1], nil))
	if script.Code != 200 || !strings.Contains(script.Header().Get("Cache-Control"), "immutable") {
		t.Errorf("%s: %d %v", link[1], script.Code, script.Header())
	}
}

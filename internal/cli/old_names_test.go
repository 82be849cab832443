package cli

import (
	"encoding/json"
	"net/http"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/admin"
	"github.com/oncemq/oncemq/internal/cli/demo"
)

// namePair is a row of the table in docs/reference/old-names.md.
type namePair struct{ kind, name, old, where string }

// namePairs reads the table, and fails if it cannot parse a row.
func namePairs(t *testing.T) (all []namePair) {
	t.Helper()
	table, _, _ := strings.Cut(readText(t, repository+"/docs/reference/old-names.md"), "\n## ")
	row := regexp.MustCompile("(?m)^\\| ([a-z ]+) \\| `(.+?)` \\| `(.+?)` \\| `?(.*?)`? ?\\|$")
	for _, m := range row.FindAllStringSubmatch(table, -1) {
		all = append(all, namePair{m[1], m[2], m[3], m[4]})
	}
	if rows := strings.Count(table, "\n| ") - 1; len(all) != rows || rows < 1 {
		t.Fatalf("parsed %d of %d rows", len(all), rows)
	}
	return all
}

func TestDocumentedPairsWorkUnderBothNames(t *testing.T) {
	dir := t.TempDir()
	o := operator{t, startNode(t, filepath.Join(dir, "running")).admin}
	o.all("queue create NAME", "msg send NAME text", "user add NAME --no-password --role client")
	// The commands run once, in this order: fsck checks the directory that init creates.
	outputs := map[string]any{"oncemq demo": viaJSON[object](demo.Result{HomeFailover: demo.Millis{N: 1}})}
	for _, c := range [][]string{
		{"cluster init", "--data", filepath.Join(dir, "stopped")},
		{"fsck", filepath.Join(dir, "stopped")},
		{"backup create", filepath.Join(dir, "backup"), "--admin", o.admin},
		{"top", "--once", "--every", "10ms", "--admin", o.admin},
	} {
		out, _ := execute(t, exitOK, slices.Concat(strings.Fields(c[0]), c[1:], []string{"-o", "json"})...)
		outputs["oncemq "+c[0]] = viaJSON[object](json.RawMessage(out))
	}
	for _, p := range namePairs(t) {
		t.Run(p.kind+" "+p.name, func(t *testing.T) {
			o := operator{t, o.admin}
			if p.kind == "key" {
				o.wantEqualKeys(p, outputs[p.where])
				return
			}
			check := map[string]func(namePair, string){
				"route":     o.wantRoute,
				"parameter": o.wantIncarnationChecked, "request key": o.wantIncarnationChecked,
			}[p.kind]
			check(p, p.name)
			check(p, p.old)
		})
	}
}

// request sends "METHOD PATH" to the admin API.
func (o operator) request(route string, body any) (answer any, err error) {
	method, path, _ := strings.Cut(route, " ")
	err = admin.Call(o.Context(), o.admin, method, "/api/v1/"+path, body, &answer)
	return answer, err
}

func (o operator) wantEqualKeys(p namePair, output any) {
	if output == nil {
		var err error
		output, err = o.request(p.where, nil)
		o.must(err)
	}
	for pending := []any{output}; len(pending) > 0; pending = pending[1:] {
		items, _ := pending[0].([]any)
		fields, _ := pending[0].(object)
		if old, ok := fields[p.old]; ok {
			if plain, ok := fields[p.name]; !ok || !reflect.DeepEqual(plain, old) {
				o.Errorf("%s is %v, but %s is %v", p.old, old, p.name, plain)
			}
			return
		}
		for _, value := range fields {
			pending = append(pending, value)
		}
		pending = append(pending, items...)
	}
	o.Errorf("%s has no key %s", p.where, p.old)
}

func (o operator) wantRoute(p namePair, name string) {
	_, err := o.request(p.where+" "+name, nil)
	o.must(err)
}

// wantIncarnationChecked expects a request to succeed only with the queue's current incarnation.
func (o operator) wantIncarnationChecked(p namePair, name string) {
	page, err := o.request("GET queues/NAME/previews", nil)
	o.must(err)
	current := viaJSON[admin.Previews](page).Incarnation
	for incarnation, want := range map[string]int{current: 0, current + "0": http.StatusNotFound} {
		route, body := p.where+"?"+name+"="+incarnation, any(nil)
		if p.kind == "request key" {
			route, body = p.where, object{name: json.Number(incarnation), "positions": []int{99}}
		}
		if _, err := o.request(route, body); admin.StatusOf(err) != want || (err == nil) != (want == 0) {
			o.Errorf("%s with %s %s: %v; want status %d", p.where, name, incarnation, err, want)
		}
	}
}

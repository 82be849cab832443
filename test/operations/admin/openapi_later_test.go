package admin

import (
	"bytes"
	"cmp"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/getkin/kin-openapi/openapi3"

	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

func TestStrictGeneratedClientTakesTheAnswersOfALaterRelease(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	c := cluster.Start(t, 1)
	dir := copyWithDocument(t, c, "testdata/strictclient")
	// ogen would give the security scheme the name of the schema Token. This node needs no login.
	var document map[string]json.RawMessage
	_, text := fetch(t, c, "/api/v1/openapi.json")
	c.Check(json.Unmarshal(text, &document))
	delete(document, "security")
	text, err := json.Marshal(document)
	c.Check(cmp.Or(err, os.WriteFile(dir+"/openapi.json", text, 0o600)))
	runIn(t, dir, "go", "tool", "ogen", "--target", "api", "openapi.json")
	runIn(t, dir, "go", "build", "-o", "client", ".")

	fillLists(t, c)
	x := newExaminer(t, c)
	var operations []string
	names := strings.NewReplacer("{name}", "q", "{route}", "q", "{schedule}", "q")
	for path, item := range x.spec.Paths.Map() {
		if item.Get == nil || item.Get.Responses.Status(http.StatusOK).Value.Content["application/json"] == nil {
			continue
		}
		if _, succeeded := x.try("GET " + names.Replace(path)); succeeded {
			operations = append(operations, item.Get.OperationID)
		}
	}
	if !slices.Contains(operations, "getQueue") {
		t.Fatalf("only these operations succeed: %v", operations)
	}
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: x.node})
	proxy.ModifyResponse = x.addKeys
	later := httptest.NewServer(proxy)
	defer later.Close()
	runIn(t, dir, "./client", append([]string{later.URL}, operations...)...)
	t.Logf("%d operations have taken answers with added keys", len(operations))
}

// addKeys gives each struct of an answer a key that the document does not list.
func (x *examiner) addKeys(resp *http.Response) error {
	var value any
	decoder := json.NewDecoder(resp.Body)
	decoder.UseNumber()
	if err := cmp.Or(decoder.Decode(&value), resp.Body.Close()); err != nil {
		return err
	}
	_, pattern := x.routes.Handler(resp.Request)
	answer := x.spec.Paths.Value(pattern).Get.Responses.Status(http.StatusOK).Value
	addKey(value, answer.Content["application/json"].Schema)
	text, err := json.Marshal(value)
	resp.Body = io.NopCloser(bytes.NewReader(text))
	resp.Header.Del("Content-Length")
	return err
}

func addKey(value any, schema *openapi3.SchemaRef) {
	if schema == nil {
		return
	}
	for _, part := range schema.Value.AllOf {
		addKey(value, part)
	}
	switch value := value.(type) {
	case []any:
		for _, item := range value {
			addKey(item, schema.Value.Items)
		}
	case map[string]any:
		for key, item := range value {
			addKey(item, cmp.Or(schema.Value.Properties[key], schema.Value.AdditionalProperties.Schema))
		}
		if len(schema.Value.Properties) > 0 {
			value["of_a_later_release"] = true
		}
	}
}

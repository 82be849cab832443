package admin

import (
	"encoding/json"
	"regexp"
	"testing"

	"github.com/oncemq/oncemq/internal/testing/testkit"
)

func TestEveryOperationHasItsOwnID(t *testing.T) {
	t.Parallel()
	routes := map[string]string{}
	for _, op := range operations() {
		id := op.id
		if id == "" {
			t.Errorf("%s has no ID", op.route)
		} else if other := routes[id]; other != "" {
			t.Errorf("%s and %s are both called %s", op.route, other, id)
		}
		routes[id] = op.route
	}
}

func TestOnlySchemasOfRequestsForbidFurtherKeys(t *testing.T) {
	t.Parallel()
	document := openAPI()
	all := document["components"].(object)["schemas"].(schemas)
	reference := regexp.MustCompile(`#/components/schemas/(\w+)`)
	inAnswers := map[string]bool{}
	var follow func(node any)
	follow = func(node any) {
		text, err := json.Marshal(node)
		testkit.Must(t, err)
		for _, found := range reference.FindAllStringSubmatch(string(text), -1) {
			if name := found[1]; !inAnswers[name] {
				inAnswers[name] = true
				follow(all[name])
			}
		}
	}
	for _, methods := range document["paths"].(map[string]object) {
		for _, op := range methods {
			follow(op.(object)["responses"])
		}
	}
	for name, schema := range all {
		if allows := schema.(object)["additionalProperties"] != false; allows != inAnswers[name] {
			t.Errorf("%s allows further keys: %t; an answer uses it: %t", name, allows, inAnswers[name])
		}
	}
}

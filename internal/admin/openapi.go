package admin

import (
	"net/http"
	"reflect"
	"regexp"
	"strings"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
)

type object = map[string]any

var parameterDocs = map[string]string{
	"replaces":       "another route, which is removed in the same step if it exists; needs feature level 6",
	"kind":           "queue or topic; the request is refused if the address exists and is of the other kind",
	"max-removed":    "from feature level 11, the request fails with 412 if it would remove more messages than this",
	"mark":           "from feature level 11, the request fails with 412 if messages have arrived since this mark",
	"routes":         `true also puts the routes of a JSON body {"routes": {NAME: RouteSpec}}, in the same step`,
	"id":             "a duplicate ID to look up",
	"key":            "the end of the message's ID, random by default; a repeat with the same key is a duplicate",
	"consumed":       "true makes the queue's history record removed messages as consumed",
	"after":          "the next value from the previous response",
	"selector":       "only messages that match this JMS selector",
	"bodies":         "false returns only positions and overlays, without the messages",
	"node":           "the ID of a member; the default is this node",
	"standbys":       "false leaves the standbys out",
	"inspect":        "true makes each node read its files again, and report whether it would start",
	"exclude":        "comma-separated names of checks to skip",
	"store-in-clear": "true accepts that the bridge's password lies in clear in the nodes' data and backups",
	"removing":       "true also changes a bridge that is being removed, so that it can reach its ends",
	"force":          "true does not wait for the other broker, and may leave messages at both ends",
	"queue":          "a regular expression for queue names",
	"user":           "the transaction's owner",
	"xid":            "the XID as shown in the list of transactions",
	"address":        "an address, with or without wildcards, or $cluster",
	"rate":           "bytes per second; 0 means no limit",
	"idle":           "only those that have been unused for this long, such as 1h (default 10m)",
	"stale":          "true allows a node without a quorum",
	"where":          "a field, one of = != < > ~ (regular expression), and a value, such as depth>0; may be repeated",
	"sort":           "the field to sort by; prefix it with - for descending order",
	"limit":          "items per page, 1 to 10000 (default 1000)",
	"fields":         "comma-separated fields to return for each item",
	"offset":         "the next value from the previous page",

	"incarnation": "the value from an earlier response; 404 if the queue has been recreated since",
	"search":      "only items that have this text, in any case, in one of their text fields",
	"last":        "the period to return, such as 5m (default 1h)",
	"page-size":   "messages per page, 1 to 256 (default 25)",
	"body-offset": "the first byte of the body to return",
	"body-length": "how many bytes of the body to return, up to 4194304 (default 65536)",

	"since":        "only records of messages that left at or after this time with a zone, or age such as 1h",
	"until":        "only records of messages that left before this time or age",
	"on-hold":      "true lists only the messages that wait for an operator",
	"newest-first": "true lists a history from its end",
	"subscription": "only a topic's messages that the subscription with this ID has; also needs view",

	"max-messages":  "count at most this many messages; 0 means all",
	"message-id":    "the ID of the message, as a client shows it; required",
	"in":            "a regular expression for the names of the queues to search",
	"max-steps":     "at most this many messages, 1 to 2000 (default 200); a tenth for each side of a transaction",
	"max-depth":     "critical above this many messages (default: no limit)",
	"max-age":       "critical if a message has waited longer than this, such as 5m (default: no limit)",
	"min-consumers": "critical below this many consumers",
	"days":          "critical if a certificate expires within this many days (default 14)",
	"min-free":      "critical below this percentage of free space (default 10)",
}

func (a *api) describe(w http.ResponseWriter, _ *http.Request) error {
	return writeJSON(w, http.StatusOK, openAPI())
}

// openAPI describes the operations in OpenAPI 3.0.
func openAPI() object {
	paths, known := map[string]object{}, schemas{}
	requests := schemas{}
	for _, op := range operations() {
		method, path, _ := strings.Cut(op.route, " ")
		if paths[path] == nil {
			paths[path] = object{}
		}
		paths[path][strings.ToLower(method)] = known.operation(&op, requests)
	}
	for name, schema := range requests {
		if known[name] == nil { // later releases add keys to answers, but a node refuses unknown ones in a request
			schema.(object)["additionalProperties"] = false
			known[name] = schema
		}
	}
	return object{
		"openapi": "3.0.3", "paths": paths, "security": []object{{"token": []string{}}},
		"info": object{
			"title": "OncemQ admin API", "version": "1", "license": object{"name": "Apache-2.0"},
			"description": "x-permission is the permission that an operation requires, and x-permission-on is what it " +
				"must apply to. A client certificate can replace the API token. See docs/reference/admin-api.md.",
		},
		"components": object{"schemas": known, "securitySchemes": object{"token": object{"type": "http", "scheme": "bearer"}}},
	}
}

// schemas collects the schema of each struct by the name of its Go type. Those names are public, because
// generated clients use them, so the types of request and response bodies must not be renamed.
type schemas object

var pathPart = regexp.MustCompile(`\{(\w+)\}`)

// operation describes op. It adds the schemas of its answers to s, and those of its body to requests.
func (s schemas) operation(op *operation, requests schemas) object {
	content := func(media string, schema object) object { return object{media: object{"schema": schema}} }
	query, text := op.query, object{"type": "string"}
	const paging = " where sort limit offset fields search"
	var answer object
	switch out := op.out.(type) {
	case stream:
		answer = content(string(out), object{"type": "string", "format": "binary"})
	case linesOf:
		answer = content(adminapi.LinesType, s.lines(out))
	case listOf:
		query += paging
		answer = content(adminapi.JSONType, s.page(out, object{}))
	case problemList:
		query += paging
		answer = content(adminapi.JSONType, s.page(listOf(out), object{"reasons": s.of(reflect.TypeFor[[]string]())}))
	case clusterList:
		query += paging
		answer = content(adminapi.JSONType, s.page(listOf(out), object{
			"unreachable": s.of(reflect.TypeFor[[]adminapi.Unreachable]()),
		}))
	default:
		answer = content(adminapi.JSONType, s.of(reflect.TypeOf(out)))
	}
	parameters := []object{}
	for _, m := range pathPart.FindAllStringSubmatch(op.route, -1) {
		parameters = append(parameters, object{"name": m[1], "in": "path", "required": true, "schema": text})
	}
	for name := range strings.FieldsSeq(query) {
		parameters = append(parameters,
			object{"name": name, "in": "query", "description": parameterDocs[name], "schema": text})
	}
	o := object{"summary": op.summary, "parameters": parameters, "responses": object{
		"2XX": object{"description": "success", "content": answer},
		"default": object{
			"description": "failure; after a 503, a change may have taken effect",
			"content":     content(adminapi.ProblemType, s.of(reflect.TypeFor[adminapi.Problem]())),
		},
	}}
	o["operationId"] = op.id
	o["x-permission"], o["x-permission-on"] = op.need.permission.String(), op.need.to
	if op.need.to == toPattern {
		o["x-permission-on"] = "name"
	}
	if op.in != nil {
		o["requestBody"] = object{"content": content(adminapi.JSONType, requests.of(reflect.TypeOf(op.in)))}
	}
	if op.need == public {
		o["security"] = []object{}
	}
	return o
}

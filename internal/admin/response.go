package admin

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
)

func writeAs(w http.ResponseWriter, code int, media string, body []byte) {
	w.Header().Set("Content-Type", media)
	w.WriteHeader(code)
	_, _ = w.Write(append(body, '\n')) // an error means that the client has gone
}

// encode returns the JSON of a response. This package's types always encode.
func encode(v any) []byte {
	body, _ := json.Marshal(v)
	return body
}

// writeJSON always returns nil, so that a handler can end with it.
func writeJSON(w http.ResponseWriter, code int, v any) error {
	writeAs(w, code, adminapi.JSONType, encode(v))
	return nil
}

// withStatus gives a handler's error the HTTP status of its response. An error without one gets 503.
func withStatus(code int, err error) error {
	return &adminapi.StatusError{Code: code, Text: err.Error()}
}

func badRequest(err error) error { return withStatus(http.StatusBadRequest, err) }

func unavailable(err error) error { return withStatus(http.StatusServiceUnavailable, err) }

func writeError(w http.ResponseWriter, code int, err error) {
	writeAs(w, code, adminapi.ProblemType, encode(adminapi.Problem{
		Title: http.StatusText(code), Status: code, Detail: err.Error(),
	}))
}

// putStatus returns the status of a successful PUT.
func putStatus(existed bool) int {
	if existed {
		return http.StatusOK
	}
	return http.StatusCreated
}

func tagOf(body []byte) string { return fmt.Sprintf(`"%016x"`, xxhash.Sum64(body)) }

// writeTagged responds to a GET with an ETag. It omits the body if the client already has that version.
func writeTagged(w http.ResponseWriter, r *http.Request, v any) error {
	body := encode(v)
	tag := tagOf(body)
	w.Header().Set("ETag", tag)
	if strings.Contains(r.Header.Get("If-None-Match"), tag) {
		w.WriteHeader(http.StatusNotModified)
		return nil
	}
	writeAs(w, http.StatusOK, adminapi.JSONType, body)
	return nil
}

// writeVersioned responds to a GET with an ETag that depends only on definition, which is the part of v that a PUT
// replaces.
func writeVersioned(w http.ResponseWriter, v, definition any) error {
	w.Header().Set("ETag", tagOf(encode(definition)))
	return writeJSON(w, http.StatusOK, v)
}

// conditional reports whether a request has an If-Match or If-None-Match header.
func conditional(r *http.Request) bool {
	return r.Header.Get("If-Match") != "" || r.Header.Get("If-None-Match") != ""
}

// checkPreconditions compares those headers with the ETag of the current value.
func checkPreconditions(r *http.Request, now any, exists bool) error {
	names := func(header string) bool {
		return exists && (r.Header.Get(header) == "*" || strings.Contains(r.Header.Get(header), tagOf(encode(now))))
	}
	changed := r.Header.Get("If-Match") != "" && !names("If-Match")
	if changed || names("If-None-Match") {
		return withStatus(http.StatusPreconditionFailed, errors.New(
			"the resource has changed since you read it, and nothing was done: read it again"))
	}
	return nil
}

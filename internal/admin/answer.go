package admin

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/cespare/xxhash/v2"
)

const (
	jsonType    = "application/json"
	linesType   = "application/x-ndjson"
	problemType = "application/problem+json"
)

// Problem is the body of every error (RFC 9457).
type Problem struct {
	Title  string `json:"title"`
	Status int    `json:"status"`
	// Detail says what happened, to what, and what to do next.
	Detail string `json:"detail"`
}

// Done is the answer to a change.
type Done struct {
	Name string `json:"name"`
	// Existed: what was to be made was there; of a message, its duplicate id was.
	Existed bool `json:"existed"`
	// Removed counts the messages, or duplicate ids, that went.
	Removed uint64 `json:"removed"`
}

func writeAs(w http.ResponseWriter, code int, media string, body []byte) {
	w.Header().Set("Content-Type", media)
	w.WriteHeader(code)
	w.Write(append(body, '\n')) // an error here is the client's broken connection
}

// encode is JSON of what this package answers with, none of which can fail.
func encode(v any) []byte {
	body, _ := json.Marshal(WithPlainKeys(v))
	return body
}

func writeJSON(w http.ResponseWriter, code int, v any) { writeAs(w, code, jsonType, encode(v)) }

func writeError(w http.ResponseWriter, code int, err error) {
	writeAs(w, code, problemType, encode(Problem{http.StatusText(code), code, err.Error()}))
}

// made is the status of a PUT.
func made(existed bool) int {
	if existed {
		return http.StatusOK
	}
	return http.StatusCreated
}

func tagOf(body []byte) string { return fmt.Sprintf(`"%016x"`, xxhash.Sum64(body)) }

// writeTagged answers a GET with an ETag, and without the body where the caller has it.
func writeTagged(w http.ResponseWriter, r *http.Request, v any) {
	body := encode(v)
	tag := tagOf(body)
	if w.Header().Set("ETag", tag); strings.Contains(r.Header.Get("If-None-Match"), tag) {
		w.WriteHeader(http.StatusNotModified)
		return
	}
	writeAs(w, http.StatusOK, jsonType, body)
}

// conditional says that a change is wanted only of what the caller has seen, or only where there is nothing.
func conditional(r *http.Request) bool {
	return r.Header.Get("If-Match") != "" || r.Header.Get("If-None-Match") != ""
}

// matches checks those conditions against what a GET would answer now, and answers 412 where they fail.
func matches(w http.ResponseWriter, r *http.Request, now any, there bool) bool {
	names := func(header string) bool {
		return there && (r.Header.Get(header) == "*" || strings.Contains(r.Header.Get(header), tagOf(encode(now))))
	}
	if r.Header.Get("If-Match") != "" && !names("If-Match") || names("If-None-Match") {
		writeError(w, http.StatusPreconditionFailed, errors.New(
			"the resource has changed since you read it, and nothing was done: read it again"))
		return false
	}
	return true
}

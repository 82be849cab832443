// Package admin is the node's HTTP interface for operators and programs, and its client.
//
// The web console (package console) is served beside it, and logs in with a session (session.go).
//
// One table (operations.go) has every operation with the right that it needs. Routes, access checks, the audit log and the OpenAPI description
// (docs/openapi.json) are made of it, so none of them can lack one. docs/reference/admin-api.md says what all have in
// common.
//
// Invariants: without TLS it listens on loopback only, and refuses requests whose Host isn't loopback (a web page that re-binds its name); it refuses
// those from another site; but for the probes nothing is answered to who doesn't say who they are, unless Config.Dev is set; every request ends within
// a time limit. Neither a password nor a token is logged or repeated. It reads the state, and knows nothing of raft and storage.
package admin

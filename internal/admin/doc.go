// Package admin is a node's HTTP API for operators and programs. It reads the replicated state and proposes commands,
// but knows nothing about Raft or storage. The API's types and its client are in package adminapi.
//
// One table (operations.go) lists every operation with the permission that it needs. The routes, the access
// checks, the audit log, the client's requests and the OpenAPI document (docs/openapi.json) are all derived from it, so
// none of them can miss an operation. docs/reference/admin-api.md describes the conventions of the API. The web
// console (package console) is served on the same listener, and logs in with a session (session.go).
//
// The server keeps these invariants:
//   - Without TLS it listens only on loopback. It refuses a Host header that is not loopback, which defeats DNS
//     rebinding.
//   - It refuses requests that a browser sends on behalf of another site.
//   - Every operation except the probes and the login requires authentication, unless Config.Dev is set.
//   - Every request has a time limit, except that a stream may last for as long as its client keeps reading.
//   - Passwords and tokens are never logged or echoed.
package admin

// Package adminapi has the types of the admin API, their forms as text, and a [Client]. Package admin is the server.
//
// The names and JSON keys of the types are public, because docs/openapi.json is derived from them.
package adminapi

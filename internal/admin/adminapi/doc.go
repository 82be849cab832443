// Package adminapi has the types of the admin API, their forms as text, and its client. Package admin is the server.
//
// Each operation has a function that returns its [Request] or [Listing], which a [Client] then sends:
//
//	q, err := adminapi.GetQueue("orders").Do(ctx, client)
//
// Those functions are generated from the server's table of operations, by "make generate-reference". [FieldsOf] names
// the fields of a list's items, for conditions and columns. A caller thus spells no path and no JSON key.
//
// The names and JSON keys of the types are public, because docs/openapi.json is derived from them.
package adminapi

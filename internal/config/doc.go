// Package config turns what an operator wrote (a file, the environment, flags) into
// one validated struct, or into an error that says which value is wrong, why, and
// what is allowed.
//
// Invariant: a Serve that Parse returned needs no further check by anybody.
//
// Package cli calls it. It knows names and limits only: it reads no file but that one, opens no
// socket, and must not know what the values are used for beyond that.
package config

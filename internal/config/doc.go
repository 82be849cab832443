// Package config reads a node's settings from a file, the environment and flags, and turns them into one
// validated struct. Its errors state which value is wrong, why, and what is allowed.
//
// A Serve that Parse returned needs no further validation, except against the data directory.
//
// Package cli calls this package. It knows only the names and limits of settings. It opens no socket, and reads
// no file except the settings file.
package config

// Package input reads what people type: text files, secrets, paths, numbers, sizes, times and switches. Settings,
// definitions, import files, PEM files, flags and environment variables all go through it, so that a spelling means
// the same everywhere.
//
// Invariants: text that it returns is valid UTF-8, whatever the file's encoding; it never guesses between two
// readings of a value; it never holds much more of a file than the caller's limit; its errors name the cause and a
// remedy, show no Go type and never repeat a secret.
//
// It must not know what the values are used for. It uses only the standard library, because the client reads PEM
// files with it; YAML is in the subpackage yamldoc.
package input

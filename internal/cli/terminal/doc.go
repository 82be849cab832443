// Package terminal connects a command to the person who runs it. It keeps text from being taken for escape sequences,
// asks questions, reads keys and passwords, and fits text to the screen.
//
// Only package cli calls it. It knows nothing about the broker.
package terminal

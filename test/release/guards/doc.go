// Package guards checks that each statement of SECURITY.md has tests that can fail. For each statement, the table in
// testdata has its tests, and edits that make it false.
//
// The long form compiles all edits into one build, as an overlay that leaves the source files unchanged. Each edit is
// behind a switch in the environment. test/testing.md says how to add one.
package guards

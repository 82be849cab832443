// Package console tests the web console and the demo's live page in headless Chromium.
//
// The Go files start a real cluster and fill it. The scripts in the directory browser drive the pages with Playwright,
// and ask the Go side to kill and start nodes. "make setup" installs the tools; CHROMIUM names another browser binary.
package console

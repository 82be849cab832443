// Package guides runs the manual's guides and the examples of --help exactly as they are written. It also
// checks what they promise an operator: permissions, secrecy, the admin API's OpenAPI document, and metrics.
// Each test runs in its own network namespace, so that the default ports are free.
package guides

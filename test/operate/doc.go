// Package operate tests the binary as operators meet it: the guides and the examples of --help as they are written, who may do what, secrets, the admin API
// against its description, metrics. Each test runs in a network namespace of its own, so that the default ports
// are free.
package operate

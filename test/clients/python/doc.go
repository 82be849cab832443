// Package python runs the tests of the Python package against the real binary, and passes messages between Python,
// Go and JMS.
package python

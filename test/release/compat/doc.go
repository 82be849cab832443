// Package compat checks that programs written for the last release keep working.
//
// Its tests compare the public surface of that release with that of the working tree. They allow only additions, and
// the accepted breaks of test/release/breaks.txt. Both sides are read from the product by the same code, so there is
// no list of names to maintain. Names, types and defaults are compared; help texts, error texts and result values are
// not. texts_test.go pins the texts that clients parse.
//
// "make test-compat-last" installs the tools and runs the tests.
package compat

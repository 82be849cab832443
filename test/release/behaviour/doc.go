// Package behaviour runs the last release's own black-box tests, examples and guides, unchanged, against today's nodes
// and clients. Package compat compares names; this one finds a name whose behaviour has changed.
//
// It checks out the release, and replaces the product in that tree with the files of the working tree. Each package
// then runs in the release's fast form, and the examples and guides that this skips run in their long form. Those
// that kill a database for minutes need NIGHTLY=1. A subtest has the last word of its package's path:
//
//	make long PARTS=behaviour
//	cd test && ONCEMQ_LONG=1 go test -timeout 0 -v ./release/behaviour -run 'TestLastRelease/^(amqp|guides)$'
//
// exceptions.txt lists each test that is left out, with its reason. The tests that test/release/breaks.txt names
// must fail. The released harness is compiled with today's internal packages, so keep the names that it uses until the
// next release.
package behaviour

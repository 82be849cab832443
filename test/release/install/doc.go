// Package install checks that OncemQ installs the way users install it, and that the result works.
//
// The Go tests fetch the working tree from a local git repository that has no tags, into modules
// outside the checkout. Nothing contacts GitHub; dependencies come from the module cache or the proxy.
//
// broker.sh and platforms.sh check the packages that bring the broker to pip and npm.
package install

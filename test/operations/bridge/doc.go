// Package bridge tests bridges with the real binary: between two clusters, and with other brokers. With ONCEMQ_LONG
// set, it also runs the tests with many kills and those that need the brokers of install.sh; "make long" does
// that.
package bridge

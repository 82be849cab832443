package testkit

import "os"

// The nodes of a test, in its own process or started by it, see the host's disk as one of 200 GiB that is half free.
// Their thresholds then depend neither on its size nor on what other programs write. A small disk that the test has
// mounted keeps its real size.
func init() {
	if err := os.Setenv("ONCEMQ_TEST_FIXED_DISK", "1"); err != nil {
		panic(err)
	}
}

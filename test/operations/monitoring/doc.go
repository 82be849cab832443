// Package monitoring runs the dashboard's queries and the alert rules of packaging/watch in a real Prometheus,
// against real nodes. "make test-prometheus" installs Prometheus and runs these tests.
package monitoring

// Package watch runs the dashboard's queries and the alert rules of packaging/watch in a real Prometheus, against real
// nodes. "make prometheus" installs Prometheus and runs it.
package watch

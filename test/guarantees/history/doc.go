// Package history tests that histories are exact and that replays send each message once, with real nodes that are
// killed, the command line, and a PostgreSQL database that is restored from a dump.
package history

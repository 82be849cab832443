// Package database tests package oncesql, the demo's ledger and the examples for databases: on SQLite, and on servers of PostgreSQL and MariaDB that the tests
// start themselves (make setup installs them). With ONCEMQ_LONG set, what runs under kills does so for ten minutes.
package database

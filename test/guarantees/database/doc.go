// Package database tests package oncesql, the demo's ledger and the examples that use a database. The tests use SQLite,
// and start their own PostgreSQL, MySQL, MariaDB and Galera servers, which "make setup-long" installs. In a nightly
// run, the tests that kill processes run for minutes.
package database

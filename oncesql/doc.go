// Package oncesql keeps messages and database rows consistent. It works through database/sql with PostgreSQL, MariaDB,
// MySQL and SQLite, detects which one it is using, and imports no driver. What it says of MariaDB also holds for MySQL,
// except for [XA]. For a pgx.Tx, see package [github.com/oncemq/oncemq/oncesql/oncepgx].
//
// Begin with a [Service], which handles messages and sends others in the transactions of your database. It consists of
// an inbox and an outbox. For other needs, use the first of these that fits; docs/reference/databases.md compares them:
//
//   - [Inbox]: each message changes the database exactly once. Messages must have IDs; docs/reference/identity.md
//     says when two are the same.
//   - [Outbox]: a database change sends its messages exactly once, shortly after it commits.
//   - [LastResource]: a broker transaction and one database transaction commit atomically. The database does not need
//     to support prepared transactions.
//   - [XA]: a broker transaction and transactions in several databases commit atomically.
//
// The effect happens once, but the function that produces it may run again after a failure.
//
// [InTx] runs a database transaction of your own, and [Classify] decides whether a database error is the fault of the
// message. An error that is not matches oncemq.ErrRetryLater, and does not count towards the redelivery limit.
//
// Values of these four types are safe for concurrent use, and must not be modified or copied after their first use. All
// guarantees assume that the database never loses a commit. They do not survive a database failover to a lagging
// replica.
package oncesql

// Package workers runs one table of worker scenarios with every client. Each client has a driver: a process that runs
// a worker, and lets the test dictate each step of its handler. Every scenario ends with the same check of the queues
// against the worker's reports. test/guarantees/workers/workers.md describes the table and the drivers' protocol.
package workers

// Package demo runs a cluster of real processes under a workload, kills and pauses its nodes at moments that a
// seed chooses, and checks the results.
//
// Four producers send numbered orders to a queue. Three workers each take an order, send its amount to one
// ledger queue and the negated amount to another, and send a receipt, all in one transaction. Auditors consume
// the receipts and the ledger queues.
//
// The [Checker] uses only what the clients saw: what they sent and received, and the outcomes that they were
// told. Kills and pauses are real signals. When Run returns, all processes that it started have exited.
//
// The fault tests run the same [Workload] on clusters that they disturb themselves. The package reaches the
// nodes only through the public client and the admin API, and must not depend on how a node works.
package demo

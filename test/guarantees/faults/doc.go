// Package faults runs the scenarios of the fault catalogue (test/guarantees/faults/faults.md) on real
// processes, disks and sockets. A [Scenario] runs the demo's workload on a cluster while a test injects faults
// through proxies, disks, cgroups, routing rules or strace. Each test's comment lists its rows of the
// catalogue.
//
// Every scenario checks that:
//   - No accepted message is lost, duplicated or reordered, no rolled-back or unsent message appears, and
//     transactions are atomic (K1 to K5). No outcome stays unknown, because no fault outlasts the workload's
//     call timeout.
//   - Commits resume, and all nodes become ready after the last fault (K10). Only the long form limits how long
//     that takes.
//   - No node exits unexpectedly or with the wrong status, and no log shows a panic, data race or deadlock
//     (K14).
//
// As root on Linux, the tests run in their own mount and network namespaces, so nothing outlives them. A test
// that lacks root, a program or a kernel feature is skipped and says why. Slow tests need ONCEMQ_LONG=1.
//
// The package uses only a node's command line, admin port and AMQP port. The corruption tests (rows 56 to 66)
// also change its files, as docs/format describes them.
package faults

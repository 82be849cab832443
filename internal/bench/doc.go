// Package bench measures how fast a running cluster accepts and delivers messages. For comparison, it also
// measures raw replication on the same machine.
//
// A run reports only what it measured: the warm-up is left out, and errors are counted instead of being retried
// silently. The runs of one comparison are interleaved on the same machine.
//
// Package cli calls the benchmarks, and adds Routes to the admin API of a --dev node. Clients go through
// package oncemq, as any program would. This package knows nothing of a node's internals, except the encoding
// of the one command that the raw benchmark repeats.
package bench

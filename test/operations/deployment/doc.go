// Package deployment tests nodes as an operator sets them up: the flags of "oncemq serve", creating a cluster, adding,
// replacing and removing members, running under systemd, and clients that reach the wrong port.
package deployment

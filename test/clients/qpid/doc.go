// Package qpid tests what unmodified Qpid JMS, with a failover URI, sees when one of three real nodes is
// killed, isolated or restarted at an exact moment. Rows in the comments are those of
// test/clients/conformance/conformance.md.
//
// The JMS program is Remote in test/harness/jms. It makes one call at a time, on the test's command, so a fault can be
// placed between two calls or within one. Proxies in front of the nodes, and in some tests between them, hold
// bytes back until a condition is met, so no test depends on timing.
//
// The gateway is the node that a program is connected to.
package qpid

// Package activemq tests the client of ActiveMQ Classic. Its tests cut the client's connections and kill its nodes,
// and compare what the application was told with what the queues hold. That application is CutWork in
// test/harness/clients/src/activemq.
//
// The long form also runs ActiveMQ's own test classes, and a Spring Boot program under kills.
package activemq

// Package classic has the long checks for users of ActiveMQ Classic: its own test classes, a Spring Boot program
// under kills, and a comparison of speed. The tests run only with ONCEMQ_LONG=1.
package classic

// This file keeps this example out of the Go module that users download.
// Go leaves out each folder that has a go.mod.
module github.com/oncemq/oncemq/examples/spring-artemis

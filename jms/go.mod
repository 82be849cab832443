// This file keeps the Java libraries out of the Go module that users download.
// Go leaves out each folder that has a go.mod.
module github.com/oncemq/oncemq/jms

// Package operators simulates nodes with the setting members under a random operator. It consists of tests.
//
// Each node runs the real replica and the decisions of package forming, on a disk of package sim. The connections
// between nodes, the data directory's marker files and the offline commands are models. There are no clients.
package operators

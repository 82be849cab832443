// Package dirtest builds data directories, logs and checkpoints for the tests of the storage packages.
package dirtest

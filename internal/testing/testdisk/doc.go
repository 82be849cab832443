// Package testdisk provides file systems that lose power, fail, corrupt data or fill up, for tests and the simulator.
package testdisk

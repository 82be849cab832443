// Package wire has the byte handling that the wire protocols share. It imports no other package of OncemQ and does no
// I/O, so codecs and the Go client can use it.
package wire

// Package stomp reads and writes the frames of STOMP 1.0, 1.1 and 1.2, and converts between frames and stored messages.
// It does no I/O and reads no clock. Package frontend serves connections with it.
//
// The versions differ in how a header is written:
//
//	1.0  Nothing is escaped, and spaces after the colon are not part of the value.
//	1.1  \n, \c and \\ stand for a line feed, a colon and a backslash.
//	1.2  \r stands for a carriage return too, and a line may end with CR LF.
//
// The frames CONNECT, STOMP and CONNECTED are never escaped.
package stomp

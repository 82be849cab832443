// Package jms converts between a stored message and its JMS view, for protocols whose messages are JMS messages. It
// follows the mapping of Qpid JMS, so a message keeps its type, headers and properties from one protocol to another.
// The package does no I/O, and the replicated state does not use it.
//
// # Text
//
// A Java string can hold half of a surrogate pair, which UTF-8 cannot. Text in this package is therefore WTF-8: UTF-8
// in which such a half has the usual three bytes. It is stored as U+FFFD. For properties and bodies, an annotation
// records the original, so only AMQP clients and selectors see the replacement.
//
// # AMQP values that JMS lacks
//
//	ubyte, ushort, uint   short, int, long
//	ulong                 long, or its decimal digits as a string if it is too large
//	timestamp             long
//	symbol, uuid          string
//	char above U+FFFF     string
//
// A property of any other type becomes the bytes of its AMQP encoding. A body that contains such a value, or is a
// single value other than text or binary, becomes a bytes message that holds the encoded body sections.
// [Message.ReadNested] makes an exception for maps and lists within a map.
package jms

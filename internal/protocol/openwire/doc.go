// Package openwire reads and writes OpenWire, the protocol of ActiveMQ Classic, in both directions. It has versions 9
// to 12 in the loose encoding, without the object cache and stack traces. It does no I/O and keeps no protocol state.
//
// Each side starts with a [WireFormatInfo]. [ParseFrame] finds a frame, and a [Codec] turns it into a [Command] and
// back. A [Converter] translates between a [Message] and the AMQP sections in which the broker stores every message.
//
// The zero value of an ID, a destination or a string stands for Java's null. Fields that only brokers use among
// themselves are skipped when reading, and written as null or zero.
//
// Input never causes a panic, or an allocation of a size that it merely declares. A field admits only the types that
// belong there, so objects cannot nest without limit. Decoded []byte fields alias the frame. Strings are copies.
package openwire

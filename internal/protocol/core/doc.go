// Package core reads and writes the core protocol of HornetQ 2.4 and ActiveMQ Artemis 2, in both directions. It does no
// I/O and keeps no protocol state; package frontend serves clients with it.
//
// A client sends a greeting of seven bytes, and then both sides send frames. [ParseFrame] finds a frame, and a [Codec]
// turns it into a [Packet] and back. The layout of a packet depends on the connection's [Version].
//
// A [Converter] translates between a [Message] and the AMQP sections in which the broker stores every message.
// [Selector] translates a filter into a JMS selector. Both hide HornetQ's differences: what is stored always has
// Artemis's names and no address prefix.
//
// Input never causes a panic, or an allocation of a size that it merely declares. Decoded []byte fields and
// [Properties] alias the frame unless their comment says otherwise. Strings are copies.
package core

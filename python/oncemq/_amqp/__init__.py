"""The part of AMQP 1.0 that this client needs. It takes bytes and gives bytes, and has no socket, clock or thread."""
